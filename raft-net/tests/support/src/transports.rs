//! Runs one test over each transport.

use std::thread;

/// The transport of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Over {
    Udp,
    Tls,
}

/// Makes a test of each named `async fn(Over)`. A function that is not named here is dead code, and so a warning.
#[macro_export]
macro_rules! over_each_transport {
    ($($(#[$attribute:meta])* $test:ident),+ $(,)?) => {
        mod over_each_transport {
            $(
                #[test]
                $(#[$attribute])*
                fn $test() {
                    $crate::transports::run_over_each(stringify!($test), &|over| Box::pin(super::$test(over)));
                }
            )+
        }
    };
}

type Run = std::pin::Pin<Box<dyn Future<Output = ()>>>;

/// The runs wait most of their time, so they run at once. A panic names the transport in the name of its thread.
pub fn run_over_each(name: &str, test: &(dyn Fn(Over) -> Run + Sync)) {
    thread::scope(|scope| {
        for over in [Over::Udp, Over::Tls] {
            let run = move || tokio::runtime::Runtime::new().unwrap().block_on(test(over));
            thread::Builder::new().name(format!("{name} over {over:?}")).spawn_scoped(scope, run).unwrap();
        }
    });
}
