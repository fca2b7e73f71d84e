//! The accidents. Each lasts for a while, must be reported, and ends with the steps of its runbook.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rand::rngs::SmallRng;
use rand::{RngExt as _, SeedableRng as _};
use takt_kit::Problems;
use takt_model::TenantId;

use crate::process::{PERIOD, Process, ProcessSetup, copy_dir};
use crate::world::{MISTAKEN_RETENTION, PREFIX, SMALL_JUMP, World};

const STEPS: usize = 5;
/// Longer than the grace period of retention, so that a wrong deletion becomes permanent.
const UNNOTICED: Duration = Duration::from_hours(33);
const COPY: &str = "copy";

/// Counters for the run's summary, by name.
pub(crate) type Counts = BTreeMap<String, u64>;

#[derive(Debug, Clone, Copy)]
enum Accident {
    LostDisk,
    OldDisk,
    WrongClock,
    ChangedPrefix,
    OldStore,
    ForeignProcess,
    ClonedProcess,
    Upgrade,
    LostDiskDuringUpgrade,
    MistakenRetention,
}

const ACCIDENTS: [Accident; 12] = [
    Accident::LostDisk,
    Accident::OldDisk,
    Accident::WrongClock,
    Accident::WrongClock,
    Accident::WrongClock,
    Accident::ChangedPrefix,
    Accident::OldStore,
    Accident::ForeignProcess,
    Accident::ClonedProcess,
    Accident::Upgrade,
    Accident::LostDiskDuringUpgrade,
    Accident::MistakenRetention,
];

struct AccidentRun {
    world: World,
    rng: SmallRng,
}

pub(crate) async fn run(seed: u64) -> Result<Counts> {
    let mut rng = SmallRng::seed_from_u64(seed);
    let world = World::start(rng.random(), Duration::from_hours(48)).await?;
    let (mut run, mut counts) = (AccidentRun { world, rng }, Counts::new());
    run.advance_hours(20..50).await?;
    for step in 1..=STEPS {
        let accident = ACCIDENTS[run.rng.random_range(0..ACCIDENTS.len())];
        let happened = Box::pin(run.run_accident(accident)).await;
        happened.with_context(|| format!("step {step}, {accident:?}"))?;
        *counts.entry(format!("{accident:?}")).or_default() += 1;
    }
    counts.insert(
        "spans removed by retention".to_owned(),
        run.world.read_all().await?,
    );
    counts.insert("spans written".to_owned(), run.world.written);
    run.stop().await?;
    Ok(counts)
}

impl AccidentRun {
    async fn run_accident(&mut self, accident: Accident) -> Result<()> {
        match accident {
            Accident::LostDisk => self.lose_disk().await?,
            Accident::OldDisk => self.restore_old_disk().await?,
            Accident::WrongClock => self.skew_clock().await?,
            Accident::ChangedPrefix => self.use_wrong_prefix("typo", "is not the one").await?,
            Accident::OldStore => {
                self.world.copy_store(COPY).await?;
                self.advance_hours(0..5).await?;
                self.use_wrong_prefix(COPY, "is an older copy").await?;
            }
            Accident::ForeignProcess => self.run_second_process(false).await?,
            Accident::ClonedProcess => self.run_second_process(true).await?,
            Accident::Upgrade => self.upgrade(false).await?,
            Accident::LostDiskDuringUpgrade => self.upgrade(true).await?,
            Accident::MistakenRetention => self.set_mistaken_retention().await?,
        }
        self.advance_hours(0..11).await?;
        let process = &self.world.process;
        let problems = process.problems.local_problems();
        let critical = problems.iter().find(|it| it.is_critical);
        ensure!(critical.is_none(), "after the runbook: {critical:?}");
        process.catalogue.store().ensure_may_delete_blocks()?;
        ensure!(
            process.retention() == self.world.retention,
            "the retention setting is lost"
        );
        Ok(())
    }

    async fn advance_hours(&mut self, hours: std::ops::Range<u64>) -> Result<()> {
        let hours = self.rng.random_range(hours);
        self.world.advance_time(Duration::from_hours(hours)).await
    }

    /// Stops the process, cleanly or by a crash.
    async fn stop(&mut self) -> Result<()> {
        self.world.process.stop(self.rng.random()).await
    }

    async fn lengthen_retention(&mut self) -> Result<()> {
        let day = Duration::from_hours(24);
        self.world.lengthen_retention(day).await?;
        // Much less than the interval of routine backups.
        tokio::time::sleep(PERIOD / 5).await;
        Ok(())
    }

    fn expect_problem(&self, words: &str) -> Result<()> {
        let process = &self.world.process;
        ensure!(
            process.has_problem(words),
            "no problem says `{words}`: {:?}",
            process.problems.local_problems()
        );
        Ok(())
    }

    /// Copies the disk of the process, with a restart.
    async fn copy_disk(&mut self) -> Result<PathBuf> {
        let copy = self
            .world
            .dir
            .path()
            .join(format!("copy-{}", self.world.written));
        self.stop().await?;
        copy_dir(&self.world.setup.dir, &copy)?;
        self.world.restart_process().await?;
        Ok(copy)
    }

    async fn lose_disk(&mut self) -> Result<()> {
        if self.rng.random() {
            self.lengthen_retention().await?;
        }
        self.stop().await?;
        fs::remove_dir_all(&self.world.setup.dir)?;
        self.world.restart_process().await?;
        self.expect_problem("restored")
    }

    async fn restore_old_disk(&mut self) -> Result<()> {
        let copy = self.copy_disk().await?;
        self.lengthen_retention().await?;
        self.advance_hours(0..11).await?;
        self.stop().await?;
        fs::remove_dir_all(&self.world.setup.dir)?;
        fs::rename(copy, &self.world.setup.dir)?;
        self.world.restart_process().await?;
        self.world.advance_time(UNNOTICED).await?;
        self.expect_problem("lacks changes")?;
        if self.rng.random() {
            return self.take_over().await;
        }
        self.stop().await?;
        fs::remove_file(self.world.setup.log_file())?;
        self.world.restart_process().await
    }

    /// One or two starts with a wrong clock. It may also jump while the process runs.
    async fn skew_clock(&mut self) -> Result<()> {
        const DAY: i64 = 24 * 3600;
        let errors = [
            2 * 3600,
            SMALL_JUMP.as_secs().cast_signed(),
            30 * DAY,
            365 * DAY,
        ];
        let mut starts: Vec<i64> = (0..self.rng.random_range(1..=2))
            .map(|_| {
                let sign = if self.rng.random_ratio(2, 3) { 1 } else { -1 };
                sign * errors[self.rng.random_range(0..errors.len())]
            })
            .collect();
        starts.push(0);
        for error in starts {
            let restarts = self.rng.random_ratio(3, 4);
            if restarts {
                self.stop().await?;
            }
            self.world
                .machine
                .error_seconds
                .store(error, Ordering::Relaxed);
            if restarts {
                self.world.restart_process().await?;
            }
            self.advance_hours(0..3).await?;
        }
        Ok(())
    }

    async fn use_wrong_prefix(&mut self, prefix: &'static str, problem: &str) -> Result<()> {
        self.stop().await?;
        self.world.setup.prefix = prefix;
        self.world.restart_process().await?;
        self.advance_hours(0..11).await?;
        self.expect_problem(problem)?;
        self.stop().await?;
        self.world.setup.prefix = PREFIX;
        self.world.restart_process().await
    }

    /// Another process starts on the same store, with an empty disk or a copy of this one, and is given a short retention.
    async fn run_second_process(&mut self, is_clone: bool) -> Result<()> {
        let dir = match is_clone {
            true => self.copy_disk().await?,
            false => self
                .world
                .dir
                .path()
                .join(format!("other-{}", self.world.written)),
        };
        let setup = ProcessSetup {
            dir,
            ..self.world.setup.clone()
        };
        let other = Process::start(&setup).await?;
        other.set_retention(MISTAKEN_RETENTION).await?;
        other.start_maintenance();
        self.world.advance_time(UNNOTICED).await?;
        let is_reported =
            other.has_problem("another installation") || other.has_problem("Another process");
        ensure!(
            is_reported,
            "the second process reports {:?}",
            other.problems.local_problems()
        );
        other.stop(self.rng.random()).await
    }

    /// The store and the disk are as a release without ownership left them.
    async fn upgrade(&mut self, loses_disk: bool) -> Result<()> {
        self.stop().await?;
        self.world.delete(PREFIX, "@").await?;
        let dir = &self.world.setup.dir;
        match loses_disk {
            true => fs::remove_dir_all(dir)?,
            false => fs::remove_file(dir.join("store.json"))?,
        }
        self.world.restart_process().await?;
        if !loses_disk {
            return Ok(());
        }
        self.world.advance_time(UNNOTICED).await?;
        self.expect_problem("did not write")?;
        self.take_over().await
    }

    async fn take_over(&mut self) -> Result<()> {
        let World { process, setup, .. } = &self.world;
        process.set_retention(self.world.retention).await?;
        let id = process.following.view().load().installation_id();
        let id = id.context("the view has no installation id")?;
        setup
            .installation(Problems::default())
            .take_over_store(&id)
            .await?;
        Ok(())
    }

    async fn set_mistaken_retention(&mut self) -> Result<()> {
        self.world.process.set_retention(MISTAKEN_RETENTION).await?;
        self.advance_hours(1..11).await?;
        self.advance_hours(0..11).await?;
        self.world
            .process
            .set_retention(self.world.retention)
            .await?;
        let (catalogue, tenant) = (
            self.world.observer_catalogue(),
            TenantId::for_single_tenant_mode(),
        );
        let listed = catalogue.refresh(&tenant).await?;
        let expired = catalogue.read_expired(&tenant, &listed).await?;
        Ok(catalogue.restore(&tenant, &expired.metas).await?)
    }
}
