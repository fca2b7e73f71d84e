//! Measures a process's memory, open files and threads, and checks that they do not grow.

use std::{fmt, fs};

use anyhow::ensure;
use takt_testkit::ProcessUsage;

/// The unit of each measurement, and the increase that counts as noise in addition to `NOISE_PERCENT`.
const MEASUREMENTS: [(&str, u64); 3] = [("MiB", 16), ("open files", 16), ("threads", 4)];
const NOISE_PERCENT: u64 = 5;

/// One value for each of `MEASUREMENTS`.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sample([u64; 3]);

impl Sample {
    pub(super) fn of_process(pid: u32) -> anyhow::Result<Self> {
        let count = |dir| fs::read_dir(format!("/proc/{pid}/{dir}")).map(|it| it.count() as u64);
        let memory = ProcessUsage::for_pid(pid)?.resident_bytes >> 20;
        Ok(Self([memory, count("fd")?, count("task")?]))
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [memory, files, threads] = self.0;
        write!(f, "{memory} MiB, {files} open files, {threads} threads")
    }
}

#[derive(Debug, Default)]
pub(super) struct Samples(Vec<Sample>);

impl Samples {
    pub(super) fn push(&mut self, sample: Sample) {
        self.0.push(sample);
    }

    /// Compares the medians of the earlier and the later samples, because flushes and takeovers cause short peaks.
    pub(super) fn growth(&self) -> anyhow::Result<[Growth; 3]> {
        ensure!(!self.0.is_empty(), "the process was never measured");
        let earlier = &self.0[..self.0.len().div_ceil(2)];
        let later = &self.0[self.0.len() / 2..];
        Ok(std::array::from_fn(|index| {
            let median = |samples: &[Sample]| {
                let mut values: Vec<_> = samples.iter().map(|it| it.0[index]).collect();
                values.sort_unstable();
                values[values.len() / 2]
            };
            let ((unit, noise), before) = (MEASUREMENTS[index], median(earlier));
            Growth {
                unit,
                before,
                after: median(later),
                limit: before + before * NOISE_PERCENT / 100 + noise,
            }
        }))
    }
}

#[derive(Debug)]
pub(super) struct Growth {
    unit: &'static str,
    before: u64,
    after: u64,
    limit: u64,
}

impl Growth {
    pub(super) fn check(&self) -> anyhow::Result<()> {
        ensure!(self.after <= self.limit, "{self}, above {}", self.limit);
        Ok(())
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} {} in the third quarter, {} in the last",
            self.before, self.unit, self.after
        )
    }
}
