//! What builds before the notes left in the directory: segments beside each other, and a file `commits`.

use std::fs;
use std::path::Path;

use crate::OpenError;
use crate::local::files;

/// Magic and first offset.
const PREFIX: usize = 16;

/// Removes an earlier journal that has nothing left to store, as a clean stop leaves it.
pub(crate) fn remove_if_stored(dir: &Path) -> Result<(), OpenError> {
    let commits = dir.join("commits");
    let Ok(text) = fs::read_to_string(&commits) else {
        return Ok(());
    };
    let io = |source| OpenError::Io {
        path: dir.to_owned(),
        source,
    };
    let segments = files(dir).map_err(io)?;
    let newest = match segments.last() {
        Some(newest) => fs::read(newest).map_err(io)?,
        None => Vec::new(),
    };
    let stored = text.lines().find_map(|line| line.strip_prefix("blocks "));
    let stored = stored.and_then(|offset| offset.parse::<u64>().ok());
    if stored.is_none_or(|stored| stored < end(&newest)) {
        return Err(OpenError::Earlier(dir.to_owned()));
    }
    let others = ["blocks.checkpoint", "lock"].map(|name| dir.join(name));
    for gone in segments.iter().chain(&others).chain([&commits]) {
        match fs::remove_file(gone) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => return Err(io(error)),
            _ => {}
        }
    }
    Ok(())
}

/// One past the last record of a segment.
fn end(segment: &[u8]) -> u64 {
    let number = |at: usize| {
        let bytes = segment.get(at..at + 4)?;
        Some(u32::from_le_bytes(bytes.try_into().ok()?))
    };
    let mut end = u64::from(number(8).unwrap_or(0)) | u64::from(number(12).unwrap_or(0)) << 32;
    let mut at = PREFIX;
    while let Some(length) = number(at).filter(|length| *length > 0) {
        at += 8 + length as usize;
        end += u64::from(at <= segment.len());
    }
    end
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_an_earlier_build_has_stored_goes_and_the_rest_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let record = [&3_u32.to_le_bytes()[..], &[0; 4], b"abc"].concat();
        let segment = [&b"TAKTJNL1"[..], &5_u64.to_le_bytes(), &record, &record].concat();
        let path = dir.path().join("00000000000000000005.journal");
        fs::write(&path, segment).unwrap();
        remove_if_stored(dir.path()).unwrap();
        fs::write(dir.path().join("commits"), "blocks 6\ncrc 0\n").unwrap();
        let refused = remove_if_stored(dir.path()).unwrap_err().to_string();
        assert!(
            refused.contains("start that build and stop it"),
            "{refused}"
        );
        fs::write(dir.path().join("commits"), "blocks 7\ncrc 0\n").unwrap();
        remove_if_stored(dir.path()).unwrap();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
    }
}
