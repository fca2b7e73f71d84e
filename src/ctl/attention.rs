//! Prints the problems that need an operator's attention in full, because a table would truncate the advice.

use prost_reflect::Value;
use takt_control_wire::takt::admin::v1::Need;

use super::text::format_time;
use crate::terminal::escape_for_terminal;

pub(super) const NEED: &str = "takt.admin.v1.Need";

pub(super) fn format_problems(needs: &[Value]) -> String {
    let needs = needs.iter().filter_map(Value::as_message);
    let needs = needs.filter_map(|need| need.transcode_to::<Need>().ok());
    let text: String = needs.map(|need| format_problem(&need)).collect();
    match text.is_empty() {
        true => "Nothing needs attention.\n".to_owned(),
        false => text,
    }
}

fn format_problem(need: &Need) -> String {
    let severity = if need.grave { "problem" } else { "warning" };
    let mut text = format!("{severity}  {}", escape_for_terminal(&need.what, ""));
    if let Some(subject) = need.subject.as_ref().filter(|it| !it.name.is_empty()) {
        text += &format!(" ({})", escape_for_terminal(&subject.name, ""));
    }
    if need.since > 0 {
        text += &format!(", since {}", format_time(need.since));
    }
    if !need.why.is_empty() {
        text += &format!("\n{:9}{}", "", escape_for_terminal(&need.why, ""));
    }
    text + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_advice_is_not_truncated() {
        let why = "Do this. ".repeat(30);
        let need = Need {
            grave: true,
            what: "It broke".to_owned(),
            why: why.clone(),
            ..Need::default()
        };
        assert_eq!(
            format_problem(&need),
            format!("problem  It broke\n         {why}\n")
        );
    }
}
