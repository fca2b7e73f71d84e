//! Rewrites a segment without the spans of one tenant (ADR 43).

use std::io::{self, Write};

use bytes::Bytes;
use takt_model::{TenantId, UnixNano};

use super::{READ_AHEAD, SegmentFile, SegmentFileScanner, encode_file_start};
use crate::record::{self, SyncMarker};
use crate::{CheckpointState, Metrics, NewRecord, Offset, Record};

impl SegmentFile {
    /// Replaces the file with one in which the tenant's records are empty, and returns the new segment. Returns `None`
    /// if there is nothing to erase. The segment must no longer receive records.
    ///
    /// Unreadable parts may be the tenant's too, so empty records take the place of their offsets.
    pub(crate) fn erase(&self, tenant: &TenantId) -> io::Result<Option<Self>> {
        if !self.may_have_spans_of(tenant)? {
            return Ok(None);
        }

        takt_kit::file::replace_atomically(&self.path, |file| self.copy_without(tenant, file))?;

        let opened = Self::open(&self.path, Some(self.end_offset()), &Metrics::default());
        let (segment, _) = opened
            .map_err(io::Error::other)?
            .ok_or_else(|| io::Error::other("the rewritten segment is unreadable"))?;
        Ok(Some(segment))
    }

    fn may_have_spans_of(&self, tenant: &TenantId) -> io::Result<bool> {
        let has_rejected_write = self.file.metadata()?.len() > self.size_bytes();
        if has_rejected_write || !self.lost.is_empty() {
            return Ok(true);
        }

        let mut next = self.first;
        while next < self.end_offset() {
            let (records, after) = self.read_batch(next)?;
            if records.iter().any(|record| record.has_spans_of(tenant)) {
                return Ok(true);
            }
            next = after;
        }
        Ok(false)
    }

    fn copy_without(&self, tenant: &TenantId, file: &mut impl Write) -> io::Result<()> {
        let mut buffer = encode_file_start(self.log, self.first, &self.final_checkpoint_state()?);
        let placeholder = NewRecord::new(tenant, UnixNano::MIN, Bytes::new());
        let mut written = 0;
        let mut next = self.first;
        while next < self.end_offset() {
            let at = written + buffer.len() as u64;
            let marker = SyncMarker {
                log: self.log,
                at,
                synced: at,
                next,
            };
            record::encode_sync_marker(&mut buffer, marker);

            let (records, after) = self.read_batch(next)?;
            let mut records = records.into_iter().peekable();
            for offset in next.0..after.0 {
                let found = records.next_if(|record| record.offset.0 == offset);
                let copy = found.map(|record| record.without_spans_of(tenant));
                let copy = copy.as_ref().unwrap_or(&placeholder);
                record::encode_record_header(&mut buffer, copy);
                buffer.extend_from_slice(&copy.body);
            }

            file.write_all(&buffer)?;
            written += buffer.len() as u64;
            buffer.clear();
            next = after;
        }
        file.write_all(&buffer)
    }

    /// Returns the checkpoint state at the end of the segment.
    fn final_checkpoint_state(&self) -> io::Result<CheckpointState> {
        let mut scanner =
            SegmentFileScanner::new(&self.file, self.log, self.first, self.size_bytes());
        scanner.scan_all(None)?;

        let mut state = CheckpointState::default();
        for checkpoint in &scanner.checkpoints {
            state.apply(checkpoint);
        }
        Ok(state)
    }

    /// Reads some records, starting at `from`. Also returns the offset of the next read.
    fn read_batch(&self, from: Offset) -> io::Result<(Vec<Record>, Offset)> {
        let mut records = Vec::new();
        let read = self.read(from, self.end_offset(), READ_AHEAD, &mut records);
        Ok((records, read.map_err(io::Error::other)?.next))
    }
}
