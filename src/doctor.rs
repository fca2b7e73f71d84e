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

use crate::FileArgs;
use crate::config::{self, Settings, reachable};
use crate::ctl::{Connection, harmless};

/// Maximum tolerated clock skew. More makes tokens expire early and shifts the times of spans. HTTP dates have a
/// resolution of one second.
const CLOCKS_AGREE_WITHIN: Duration = Duration::from_secs(5);

#[derive(Debug, clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    file: FileArgs,
    #[command(flatten)]
    connection: Connection,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Ok,
    Warning,
    Problem,
}

/// Result of one check.
#[derive(Debug)]
struct Finding {
    verdict: Verdict,
    seen: String,
    /// Suggested fix. Empty if the check passed.
    advice: String,
}

impl Finding {
    fn ok(seen: impl Into<String>) -> Self {
        Self::new(Verdict::Ok, seen, "")
    }

    fn warning(seen: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Verdict::Warning, seen, advice)
    }

    fn problem(seen: impl Into<String>, advice: impl Into<String>) -> Self {
        Self::new(Verdict::Problem, seen, advice)
    }

    fn new(verdict: Verdict, seen: impl Into<String>, advice: impl Into<String>) -> Self {
        let (seen, advice) = (seen.into(), advice.into());
        Self {
            verdict,
            seen,
            advice,
        }
    }
}

impl From<Problem> for Finding {
    fn from(problem: Problem) -> Self {
        match problem.is_critical {
            true => Self::problem(problem.summary, problem.detail),
            false => Self::warning(problem.summary, problem.detail),
        }
    }
}

/// Counts findings and prints them immediately, because some checks take seconds.
#[derive(Default)]
struct Report {
    problems: usize,
    warnings: usize,
}

impl Report {
    fn tell(&mut self, about: &str, findings: impl IntoIterator<Item = Finding>) -> Result<()> {
        let mut out = std::io::stdout();
        for finding in findings {
            self.problems += usize::from(finding.verdict == Verdict::Problem);
            self.warnings += usize::from(finding.verdict == Verdict::Warning);
            let verdict = match finding.verdict {
                Verdict::Ok => style("ok     ").green(),
                Verdict::Warning => style("warning").yellow(),
                Verdict::Problem => style("problem").red().bold(),
            };
            let indent = format!("\n{:17}", "");
            let seen = harmless(finding.seen.trim(), "\n").replace('\n', &indent);
            writeln!(out, "{verdict}  {about:6}  {seen}")?;
            if !finding.advice.is_empty() {
                writeln!(out, "{:17}→ {}", "", harmless(&finding.advice, ""))?;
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
    let (Args { file, connection }, mut report) = (args, Report::default());
    if connection.endpoint.is_some() && file.config.is_none() {
        report.tell("server", server::examine(&connection).await?)?;
    } else {
        match config::load(file.config.as_deref(), file.target) {
            Ok(config) => here(&config.settings, connection, &mut report).await?,
            Err(error) => {
                let seen = format!("{error:#}");
                let advice = "fix the configuration file; docs/configuration.md lists every field";
                report.tell("config", [Finding::problem(seen, advice)])?;
            }
        }
    }
    let Report { problems, warnings } = report;
    writeln!(
        std::io::stdout(),
        "\nproblems: {problems}, warnings: {warnings}"
    )?;
    Ok(u8::from(problems > 0).into())
}

async fn here(settings: &Settings, mut connection: Connection, report: &mut Report) -> Result<()> {
    let is_named = connection.endpoint.is_some();
    let address = reachable(settings.server.http_listen_address);
    let scheme = settings.server.tls.as_ref().map_or("http", |_| "https");
    let own = format!("{scheme}://{address}");
    // The port may belong to Tempo. With TLS, telling the two apart would require trusting the certificate.
    let runs = match settings.server.tls {
        Some(_) => tokio::net::TcpStream::connect(address).await.is_ok(),
        None => {
            let home = connection.pages()?.text(&own, "/").await;
            home.is_ok_and(|page| page.contains("Takt"))
        }
    };
    connection.endpoint.get_or_insert(own);
    let admin_token = &settings.control.auth.admin_token_file;
    // Send the admin token only to this machine's own server.
    if !is_named && connection.token_file.is_none() && std::fs::File::open(admin_token).is_ok() {
        connection.token_file = Some(admin_token.display().to_string());
    }

    report.tell("config", machine::configuration(settings))?;
    report.tell("ports", machine::ports(settings, runs))?;
    report.tell("disk", machine::disks(settings))?;
    report.tell("disk", machine::owner(settings, runs))?;
    let of_bucket = bucket::examine(settings).await;
    let is_usable = of_bucket.iter().all(|it| it.verdict != Verdict::Problem);
    report.tell("bucket", of_bucket)?;
    // A running server reports this itself.
    if !runs && is_usable {
        report.tell("store", bucket::ownership(settings).await)?;
    }
    report.tell("kafka", machine::brokers(settings).await)?;
    if !runs && !is_named {
        let stopped = Finding::ok(format!("no server is running on {address}"));
        return report.tell("server", [stopped]);
    }
    report.tell("server", server::examine(&connection).await?)?;
    let issuers = settings.control.auth.sign_in.keys();
    report.tell(
        "server",
        server::sign_in(&connection.admin()?, issuers).await,
    )
}

/// Compares this machine's clock with the time `said`, in Unix seconds, that `whose` reported at some
/// point since `asked`.
fn clock(whose: &str, said: i64, asked: tokio::time::Instant) -> Finding {
    let now = (SystemClock.now().0 / 1_000_000_000).cast_signed();
    let apart = said.abs_diff(now);
    if Duration::from_secs(apart) <= CLOCKS_AGREE_WITHIN + asked.elapsed() {
        return Finding::ok(format!("the clock of {whose} agrees with this machine's"));
    }
    let way = if said > now { "ahead of" } else { "behind" };
    Finding::problem(
        format!("the clock of {whose} is {apart} s {way} this machine's"),
        "synchronize both clocks with NTP: `timedatectl set-ntp true`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn clocks_that_differ_are_a_problem() {
        let now = (SystemClock.now().0 / 1_000_000_000).cast_signed();
        let seen = |off| clock("it", now + off, tokio::time::Instant::now());
        assert_eq!(seen(2).verdict, Verdict::Ok);
        assert!(seen(600).seen.contains("ahead of"));
        assert_eq!(seen(-600).verdict, Verdict::Problem);
    }
}
