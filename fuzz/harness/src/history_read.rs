//! Any bytes as the file of a history, in each model: they are read or refused, and no way of saving them changes that.

use raft_check::{HistoryFile, HistoryModel};

/// A longer history may take long to check.
const OPERATIONS_MAX: usize = 12;

/// Reads the input.
pub fn run(input: &[u8]) {
    // A text with a byte order mark of its own would have two in UTF-16.
    let text = std::str::from_utf8(input).ok().filter(|text| !text.starts_with('\u{feff}'));
    for model in [HistoryModel::Kv, HistoryModel::Register, HistoryModel::Mutex, HistoryModel::MultiRegister]
    {
        let outcome = outcome(input.to_vec(), model);
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            let utf_16 = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
            assert_eq!(self::outcome(utf_16, model), outcome);
        }
    }
}

/// The number of operations and the verdict, or the line of the error.
fn outcome(bytes: Vec<u8>, model: HistoryModel) -> Result<(usize, Option<u8>), u64> {
    let lines = 1 + bytes.iter().filter(|byte| matches!(byte, b'\n' | b'\r')).count() as u64;
    let history = HistoryFile::parse(bytes, model).map_err(|error| {
        error.line.filter(|line| (1..=lines).contains(line)).expect("an error names a line of the file")
    })?;
    let (operations, _) = history.operations();
    Ok((operations, (operations <= OPERATIONS_MAX).then(|| history.check().verdict.exit_code())))
}
