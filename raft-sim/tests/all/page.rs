//! The page of a run, in a real browser where there is one: it opens, moves, filters, and obeys its address.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use raft_sim::check::{HistoryFile, HistoryModel};
use raft_sim::run::{RunOptions, run_plan, run_seed};
use raft_sim::trace::{Record, What};
use raft_sim::{Plan, page};

/// The browser's switches: no window, and no network.
const SWITCHES: [&str; 11] = [
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-quic",
    "--window-size=1440,900",
    "--enable-logging=stderr",
    // Time in the page runs ahead while nothing is under way.
    "--virtual-time-budget=5000",
];

/// Reports all errors in the title of the page, also those of its script.
const WATCH: &str =
    "<script>addEventListener('error', (event) => { document.title += ` ERROR ${event.message}`; });
addEventListener('unhandledrejection', (event) => { document.title += ` ERROR ${event.reason}`; });</script>";

/// Does what a person does, and writes down what the page shows then.
const VISIT: &str = "<script type=\"module\">
const pause = () => new Promise((done) => setTimeout(done, 300));
while (!document.documentElement.dataset.ready) await pause();
const seen = {};
const look = (name) => {
  seen[name] = { place: document.querySelector('#place span').textContent, hash: location.hash,
    rows: [...document.querySelectorAll('.row .text')].map((row) => row.textContent),
    chosen: document.querySelector('.row[aria-selected=true] .text')?.textContent,
    entries: document.querySelectorAll('.entry').length, elements: document.querySelectorAll('*').length };
};
const press = (key) => document.body.dispatchEvent(new KeyboardEvent('keydown', { key, bubbles: true }));
const click = (text) => [...document.querySelectorAll('button')].find((button) => button.textContent === text).click();
look('opened');
press('ArrowRight'); await pause(); look('stepped');
const scrub = document.querySelector('#scrub');
scrub.value = Math.floor(scrub.max / 2); scrub.dispatchEvent(new Event('input')); await pause(); look('scrubbed');
click('disk'); click('messages'); click('clients'); click('n1'); await pause(); look('filtered');
press('0'); press('+'); press('t'); await pause(); press('t');
const box = document.querySelector('#lanes').getBoundingClientRect();
const wheel = new WheelEvent('wheel', { deltaY: -400, clientX: box.x + 700, clientY: box.y + 60, bubbles: true, cancelable: true });
document.querySelector('#lanes').dispatchEvent(wheel);
await pause(); look('zoomed');
const result = document.createElement('pre');
result.id = 'seen'; result.textContent = JSON.stringify(seen);
document.body.append(result);
</script>";

#[test]
fn the_page_opens_moves_and_filters() {
    let run = run_seed(2, &RunOptions::traced());
    let html = page::of_run(&run);
    for outside in ["src=\"http", "href=\"http", "@import", "url(http", "fetch("] {
        assert!(!html.contains(outside), "the page needs nothing from elsewhere: {outside}");
    }
    let Some(browser) = browser() else { return };
    let file = Scratch::new(
        "run",
        &html.replace("<head>", &format!("<head>{WATCH}")).replace("</body>", &format!("{VISIT}</body>")),
    );
    let dom = dump(browser, &file.url(""));
    assert!(dom.contains("Nothing failed</h1>"), "{dom:.3000}");
    let start = dom.find("id=\"seen\">").expect("the visit has come to its end") + "id=\"seen\">".len();
    let seen =
        dom[start..].split("</pre>").next().unwrap_or_default().replace("&gt;", ">").replace("&amp;", "&");
    let seen: serde_json::Value = serde_json::from_str(&seen).expect("what was seen is JSON");
    let rows = |name: &str| -> Vec<String> {
        let rows = seen[name]["rows"].as_array().expect("rows are a list");
        rows.iter().map(|row| row.as_str().unwrap_or_default().to_owned()).collect()
    };
    assert_eq!(seen["opened"]["place"], format!("event {}", run.trace.records[0].event));
    assert_eq!(seen["stepped"]["chosen"], rows("opened")[1].as_str(), "a step is one row");
    assert_ne!(seen["scrubbed"]["chosen"], seen["stepped"]["chosen"]);
    assert!(seen["scrubbed"]["entries"].as_u64() > Some(0), "the logs are drawn");
    let filtered = rows("filtered");
    assert!(!filtered.is_empty());
    for row in &filtered {
        assert!(!row.contains("sends") && !row.contains("syncs") && !row.starts_with("n1 "), "{row}");
    }
    assert!(seen["zoomed"]["hash"].as_str().is_some_and(|hash| hash.contains("kinds=raft,faults")));
    // What is out of sight is not in the document.
    assert!(seen["zoomed"]["elements"].as_u64() < Some(1_500), "{}", seen["zoomed"]["elements"]);
}

#[test]
fn an_address_names_an_event_and_the_filters() {
    let Some(browser) = browser() else { return };
    let run = run_seed(2, &RunOptions::traced());
    let (html, event) = (page::of_run(&run), run.trace.records[run.trace.records.len() / 8].event);
    let file = Scratch::new("address", &html.replace("<head>", &format!("<head>{WATCH}")));
    let dom = dump(browser, &file.url(&format!("#event={event}&kinds=messages")));
    assert!(dom.contains(&format!("<span>event {event}</span>")), "it opens at the event");
    assert!(dom.contains("class=\"row messages") && !dom.contains("class=\"row disk"), "it obeys the filter");
}

#[test]
fn log_indexes_that_exceed_a_number_of_javascript_are_drawn_exactly() {
    let Some(browser) = browser() else { return };
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/all/restored-cluster.json");
    let run = run_plan(&Plan::read(&file).expect("it is a plan"), &RunOptions::traced());
    let committed = |record: &Record| if let What::Committed { through } = record.what { through } else { 0 };
    let index = run.trace.records.iter().map(committed).max().unwrap_or(0);
    assert!(index > 1 << 53, "the plan restores its cluster");
    let file = Scratch::new("indexes", &page::of_run(&run).replace("<head>", &format!("<head>{WATCH}")));
    let dom = dump(browser, &file.url(&format!("#event={}", run.events)));
    assert!(dom.contains(&format!("title=\"Entry {index} of term")), "the last committed entry has its box");
}

#[test]
fn a_history_alone_has_a_page_with_its_contradiction() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("check/tests/data/histories/jepsen/etcd_000.log");
    let history = HistoryFile::read(&path, HistoryModel::Register).expect("the history can be read");
    let html = page::of_history_file("etcd_000.log", &history, &history.check());
    let Some(browser) = browser() else { return };
    let file = Scratch::new("history", &html.replace("<head>", &format!("<head>{WATCH}")));
    let dom = dump(browser, &file.url(""));
    for words in ["History is not linearizable</h1>", "and this answer fits no order", "get -&gt; \"2\""] {
        assert!(dom.contains(words), "no `{words}`");
    }
}

fn browser() -> Option<&'static str> {
    let found = ["chromium", "chromium-browser", "google-chrome"].into_iter().find(|name| {
        let version =
            Command::new(name).arg("--version").stdout(Stdio::null()).stderr(Stdio::null()).status();
        version.is_ok_and(|status| status.success())
    });
    if found.is_none() {
        eprintln!("SKIPPED: no chromium here, so the page was not opened");
    }
    found
}

/// The page after its scripts have run. No script may report an error.
fn dump(browser: &str, url: &str) -> String {
    let profile = Scratch::folder();
    let output = Command::new(browser)
        .args(SWITCHES)
        .arg(format!("--user-data-dir={}", profile.0.display()))
        .args(["--dump-dom", url])
        .stdin(Stdio::null())
        .output()
        .expect("the browser runs");
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{log}");
    assert!(!log.contains("CONSOLE"), "the page wrote to the console: {log}");
    let dom = String::from_utf8_lossy(&output.stdout).into_owned();
    let title =
        dom.split("<title>").nth(1).and_then(|rest| rest.split("</title>").next()).unwrap_or_default();
    assert!(!title.is_empty() && !title.contains("ERROR"), "{title}");
    dom
}

/// A file or a folder that is removed in the end.
struct Scratch(PathBuf);

impl Scratch {
    fn new(name: &str, content: &str) -> Scratch {
        let file =
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("page-{}-{name}.html", std::process::id()));
        fs::write(&file, content).expect("the folder for tests can be written");
        Scratch(file)
    }

    fn folder() -> Scratch {
        static COUNT: std::sync::atomic::AtomicU32 = std::sync::atomic::AtomicU32::new(0);
        let number = COUNT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        Scratch(
            Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("browser-{}-{number}", std::process::id())),
        )
    }

    fn url(&self, address: &str) -> String {
        format!("file://{}{address}", self.0.display())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        // The browser may still write to its folder. What stays is in the build directory.
        let _ = if self.0.is_dir() { fs::remove_dir_all(&self.0) } else { fs::remove_file(&self.0) };
    }
}
