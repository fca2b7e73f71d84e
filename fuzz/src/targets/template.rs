//! Alert templates: a template that parses also expands, to a text of limited length.

use std::collections::BTreeMap;

use takt_model::rules::Template;

use super::{Effect, FuzzTarget, hash_effect};

const SEEDS: [&str; 6] = [
    r#"{{ $labels.resource.service.name | title }} has {{ printf "%+8.2f %q" $value .Labels.a }}"#,
    r"{{ if gt $value 1.5 }}a{{ else if and $labels.a (not true) }}b{{ else }}c{{ end }}",
    r"{{ with $x := $labels.a -}} {{ . | stripDomain }} {{- else }}{{/* none */}}{{ end }}",
    r#"{{ $x := "" }}{{ range $k, $v := $labels }}{{ $x = print $x $k }}{{ end }}{{ $x }}"#,
    r#"{{ reReplaceAll `(.*):\d+` "${1}\u00e9" (index $labels "a") }} {{ slice "é" 0 1 }}"#,
    r#"{{ parseDuration "1h" | toDuration }} {{ $value | humanizeTimestamp | urlquery }}"#,
];

pub(super) fn target() -> FuzzTarget {
    FuzzTarget {
        name: "template",
        seeds: SEEDS.map(|seed| seed.as_bytes().to_vec()).into(),
        words: &[
            b"{{ range $labels }}",
            b"{{ with . }}",
            b"{{ else }}",
            b"{{ end }}",
            b"{{ break }}",
            b"{{ $x = print $x $x }}",
            b" | humanizeDuration",
            b" | len",
            b" | or 0",
            b" $value",
            b" $labels",
            b" -9223372036854775808",
            b" 1e308",
            b"(",
            b").a",
            b"%0100.100d",
            b"\\x",
            b"{99}",
            b"\xc3\xa9",
        ],
        run,
    }
}

fn run(input: &[u8]) -> Effect {
    let Ok(text) = std::str::from_utf8(input) else {
        return 0;
    };
    let outcome = match Template::new(text.to_owned()) {
        Ok(template) => {
            let labels = [("a", "db.example.com:80"), ("b", "é 1"), ("c", "503")];
            let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
            let labels = BTreeMap::from(labels);
            let outputs = [0.25, -1e300, f64::NAN].map(|value| template.expand(value, &labels));
            let max_bytes = 2048 + 8 * text.len();
            assert!(
                outputs.iter().all(|output| output.len() <= max_bytes),
                "the length of the output is limited"
            );
            outputs.concat()
        }
        Err(error) => error.to_string().chars().rev().collect(),
    };
    // An error is reversed, because it starts with the input and ends with its reason.
    let shape = outcome.chars().filter(|c| !c.is_ascii_digit()).take(16);
    hash_effect(&String::from_iter(shape))
}
