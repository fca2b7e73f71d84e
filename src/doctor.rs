//! `takt doctor`: checks a machine and the server on it, and suggests fixes.

mod bucket;
mod machine;
mod server;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Result;
use console::style;
use takt_kit::{Clock as _, Problem, SystemClock};
use takt_model::mask_credentials;

use crate::ConfigArgs;
use crate::config::{self, Config, connectable_address};
use crate::ctl::ConnectionArgs;
use crate::terminal::escape_for_terminal;

/// Maximum difference between two clocks that passes the check. A larger one makes tokens expire early and shifts the
/// times of spans. The limit cannot be much lower, because the remote time has a resolution of one second.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    file: ConfigArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CheckStatus {
    Ok,
    Warning,
    Problem,
}

/// Result of one check.
#[derive(Debug)]
struct CheckResult {
    status: CheckStatus,
    summary: String,
    /// Suggested fix. Empty if the check passed.
    advice: String,
}

impl CheckResult {
    fn ok(summary: impl Into<String>) -> Self {
        Self::new(CheckStatus::Ok, summary, "")
    }

    fn warning(summary: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(CheckStatus::Warning, summary, advice)
    }

    fn problem(summary: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(CheckStatus::Problem, summary, advice)
    }

    fn new(status: CheckStatus, summary: impl Into<String>, advice: impl Into<String>) -> Self {
        let (summary, advice) = (summary.into(), advice.into());
        Self {
            status,
            summary,
            advice,
        }
    }
}

impl From<Problem> for CheckResult {
    fn from(problem: Problem) -> Self {
        match problem.is_critical {
            true => Self::problem(problem.summary, problem.detail),
            false => Self::warning(problem.summary, problem.detail),
        }
    }
}

/// Counts findings and prints them immediately, because some checks take seconds.
#[derive(Default)]
struct DoctorReport {
    problems: usize,
    warnings: usize,
}

impl DoctorReport {
    fn print_findings(
        &mut self,
        about: &str,
        findings: impl IntoIterator<Item = CheckResult>,
    ) -> Result<()> {
        let mut out = std::io::stdout();
        for finding in findings {
            self.problems += usize::from(finding.status == CheckStatus::Problem);
            self.warnings += usize::from(finding.status == CheckStatus::Warning);
            let verdict = match finding.status {
                CheckStatus::Ok => style("ok     ").green(),
                CheckStatus::Warning => style("warning").yellow(),
                CheckStatus::Problem => style("problem").red().bold(),
            };
            let indent = format!("\n{:17}", "");
            let summary = mask_credentials(finding.summary.trim());
            let summary = escape_for_terminal(&summary, "\n").replace('\n', &indent);
            writeln!(out, "{verdict}  {about:6}  {summary}")?;
            if !finding.advice.is_empty() {
                writeln!(
                    out,
                    "{:17}→ {}",
                    "",
                    escape_for_terminal(&mask_credentials(&finding.advice), "")
                )?;
            }
        }
        Ok(())
    }
}

/// Runs the checks. The exit code is 1 if there is a problem, but 0 if there are only warnings. With an endpoint and no
/// configuration file, it checks only the server and not this machine.
///
/// # Errors
/// Fails if the connection's token file or TLS files are unusable.
pub(crate) async fn run(args: Args) -> Result<ExitCode> {
    let (Args { file, connection }, mut report) = (args, DoctorReport::default());
    if connection.endpoint.is_some() && file.config.is_none() {
        report.print_findings("server", server::check_server(&connection).await?)?;
    } else {
        match config::load(file.config.as_deref(), file.target) {
            Ok(config) => check_local_machine(&config, connection, &mut report).await?,
            Err(error) => {
                let summary = format!("{error:#}");
                let advice = "fix the configuration file; docs/configuration.md lists every field";
                report.print_findings("config", [CheckResult::problem(summary, advice)])?;
            }
        }
    }
    let DoctorReport { problems, warnings } = report;
    writeln!(
        std::io::stdout(),
        "\nproblems: {problems}, warnings: {warnings}"
    )?;
    Ok(u8::from(problems > 0).into())
}

async fn check_local_machine(
    config: &Config,
    mut connection: ConnectionArgs,
    report: &mut DoctorReport,
) -> Result<()> {
    let settings = &config.settings;
    let is_named = connection.endpoint.is_some();
    let address = connectable_address(settings.server.http_listen_address);
    let scheme = settings.server.tls.as_ref().map_or("http", |_| "https");
    let own = format!("{scheme}://{address}");
    // The port may belong to Tempo. With TLS, telling the two apart would require trusting the certificate.
    let runs = match settings.server.tls {
        Some(_) => tokio::net::TcpStream::connect(address).await.is_ok(),
        None => {
            let home = connection.status_client()?.get_text(&own, "/").await;
            home.is_ok_and(|page| page.contains("Takt"))
        }
    };
    connection.endpoint.get_or_insert(own);
    let admin_token = &settings.control.admin_token_file;
    // Send the admin token only to this machine's own server.
    if !is_named && connection.token_file.is_none() && std::fs::File::open(admin_token).is_ok() {
        connection.token_file = Some(admin_token.display().to_string());
    }

    report.print_findings("config", machine::check_configuration(config))?;
    report.print_findings("ports", machine::check_ports(settings, runs))?;
    report.print_findings("files", [machine::check_open_files(settings)])?;
    report.print_findings("disk", machine::check_disks(settings))?;
    report.print_findings("disk", machine::check_journal_lock(settings, runs))?;
    let of_bucket = bucket::check_bucket(settings).await;
    let is_usable = of_bucket.iter().all(|it| it.status != CheckStatus::Problem);
    report.print_findings("bucket", of_bucket)?;
    // A running server reports this itself.
    if !runs && is_usable {
        report.print_findings("store", bucket::check_store_ownership(settings).await)?;
    }
    report.print_findings("kafka", machine::check_brokers(settings).await)?;
    if !runs && !is_named {
        let stopped = CheckResult::ok(format!("no server is running on {address}"));
        return report.print_findings("server", [stopped]);
    }
    report.print_findings("server", server::check_server(&connection).await?)?;
    let issuers = settings.control.auth.sign_in.keys();
    report.print_findings(
        "server",
        server::check_sign_in_issuers(&connection.admin_client()?, issuers).await,
    )
}

/// Checks that the clock of `source`, a server or an object store, agrees with this machine's clock. `reported` is the
/// time of `source` in Unix seconds. The time that has passed since `requested_at` is added to the tolerance.
fn check_clock_skew(
    source: &str,
    reported: i64,
    requested_at: tokio::time::Instant,
) -> CheckResult {
    let now = (SystemClock.now().0 / 1_000_000_000).cast_signed();
    let apart = reported.abs_diff(now);
    if Duration::from_secs(apart) <= MAX_CLOCK_SKEW + requested_at.elapsed() {
        return CheckResult::ok(format!("the clock of {source} agrees with this machine's"));
    }
    let way = if reported > now { "ahead of" } else { "behind" };
    CheckResult::problem(
        format!("the clock of {source} is {apart} s {way} this machine's"),
        "synchronize both clocks with NTP: `timedatectl set-ntp true`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn clocks_that_differ_are_a_problem() {
        let now = (SystemClock.now().0 / 1_000_000_000).cast_signed();
        let summary = |off| check_clock_skew("it", now + off, tokio::time::Instant::now());
        assert_eq!(summary(2).status, CheckStatus::Ok);
        assert!(summary(600).summary.contains("ahead of"));
        assert_eq!(summary(-600).status, CheckStatus::Problem);
    }
}
