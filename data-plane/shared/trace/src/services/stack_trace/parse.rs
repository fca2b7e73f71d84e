//! Splits a stack trace into its exceptions and their frames.

use super::frames::{Frame, Language};
use super::{Exception, Heading};

/// Maximum number of lines that are read.
const MAX_LINES: usize = 4096;
/// Maximum number of frames that a cause takes over from its wrapper.
const MAX_SHARED_FRAMES: usize = 256;
const CAUSE_PREFIXES: [&str; 3] = ["Caused by: ", "caused by: ", "[cause]: "];
const PYTHON_CAUSE: &str = "The above exception was the direct cause";
const PYTHON_CONTEXT: &str = "During handling of the above exception";

/// Returns the chain of causes, starting with the outermost exception.
pub(super) fn parse_chain(stack_trace: &str) -> Vec<Exception<'_>> {
    let lines = Vec::from_iter(stack_trace.lines().take(MAX_LINES));
    // A message can quote the stack trace of another service. Most languages print it before the
    // frames, so the last frame decides.
    let language = lines.iter().rev().find_map(|line| detect_language(line));
    match language {
        None => Vec::new(),
        Some(Language::Managed | Language::JavaScript) => parse_at_lines(&lines),
        Some(Language::Python) => parse_python(&lines),
        Some(Language::Go) => vec![parse_go(&lines)],
        Some(Language::Ruby) => parse_ruby(&lines),
        Some(Language::Php) => parse_php(&lines),
    }
}

/// Returns the language of a line that is a frame.
fn detect_language(line: &str) -> Option<Language> {
    if php_call(line).is_some() || line.ends_with(" {main}") {
        return Some(Language::Php);
    }
    if go_file(line).is_some() {
        return Some(Language::Go);
    }
    let frame = at_frame(line)
        .or_else(|| python_frame(without_group_margin(line)))
        .or_else(|| ruby_frame(line).map(|(frame, _)| frame))?;
    Some(frame.language)
}

/// Parses `Type: message`. .NET and Node.js can print a code in brackets after the type.
fn parse_heading(line: &str) -> Option<Heading<'_>> {
    let line = line.trim();
    let (head, message) = line.split_once(": ").unwrap_or((line, ""));
    let (kind, code) = head.split_once(' ').unwrap_or((head, ""));
    let kind = kind.trim_end_matches(':');

    let is_name = kind.starts_with(|it: char| it.is_alphabetic() || it == '_')
        && !kind.contains(['/', '@', '=', '"', '\'']);
    (is_name && (code.is_empty() || code.starts_with(['(', '['])))
        .then_some(Heading { kind, message })
}

/// Extends `message`, which is a part of `stack_trace`, by the lines that it introduces with a colon.
pub(super) fn with_continuation<'a>(stack_trace: &'a str, message: &'a str) -> &'a str {
    let first_byte = message.as_bytes().first();
    let Some(start) = first_byte.and_then(|it| stack_trace.as_bytes().element_offset(it)) else {
        return message;
    };

    let text = &stack_trace[start..];
    let mut end = message.len();
    while text[..end].trim_end().ends_with(':')
        && let Some((rest, following)) = text[end..].split_once('\n')
        && rest.trim().is_empty()
        && let Some(line) = following.lines().next()
        && is_message_line(line)
    {
        end += rest.len() + 1 + line.len();
    }
    &text[..end]
}

fn is_message_line(line: &str) -> bool {
    let text = line.trim();
    !text.is_empty() && detect_language(line).is_none() && shared_frame_count(text).is_none()
}

fn exception_with(heading: Option<Heading<'_>>) -> Exception<'_> {
    Exception {
        heading,
        frames: Vec::new(),
    }
}

/// Returns `text` without a final colon and number, or `None` if it has none.
fn strip_number(text: &str) -> Option<&str> {
    let (rest, number) = text.rsplit_once(':')?;
    (!number.is_empty() && number.bytes().all(|it| it.is_ascii_digit())).then_some(rest)
}

/// Parses the formats of the JVM, .NET and JavaScript. OpenTelemetry for PHP imitates the JVM's.
fn parse_at_lines<'a>(lines: &[&'a str]) -> Vec<Exception<'a>> {
    let mut chain = Vec::new();
    let mut current = Exception::default();
    let mut is_suppressed = false;
    for line in lines {
        let text = line.trim();
        // The causes of a suppressed exception are indented.
        is_suppressed = text.starts_with("Suppressed: ")
            || (is_suppressed && line.starts_with(char::is_whitespace));
        if is_suppressed {
            continue;
        }
        if let Some(frame) = at_frame(line) {
            current.frames.push(frame);
        } else if let Some(cause) = CAUSE_PREFIXES.iter().find_map(|it| text.strip_prefix(it)) {
            let cause = exception_with(parse_heading(cause));
            chain.push(std::mem::replace(&mut current, cause));
        } else if let Some((_, inner)) = text.rsplit_once("---> ") {
            // .NET prints all headings, and then the frames from the innermost exception outwards.
            // A heading after these is another member of an `AggregateException`.
            if !current.frames.is_empty() {
                break;
            }
            let inner = exception_with(parse_heading(inner));
            chain.push(std::mem::replace(&mut current, inner));
        } else if let Some((count, wrapper)) = shared_frame_count(text).zip(chain.last()) {
            let shared = &wrapper.frames[wrapper.frames.len().saturating_sub(count)..];
            current.frames.extend(shared.iter().take(MAX_SHARED_FRAMES));
        }
    }
    chain.push(current);
    chain
}

/// Parses `... 12 more`, which stands for the last frames of the wrapper.
fn shared_frame_count(text: &str) -> Option<usize> {
    let (count, rest) = text.strip_prefix("... ")?.split_once(' ')?;
    let is_shared = matches!(rest, "more" | "common frames omitted");
    count.parse().ok().filter(|_| is_shared)
}

fn at_frame(line: &str) -> Option<Frame<'_>> {
    let text = line.trim().trim_end_matches([' ', '{', ',']);
    let script_frame = |function, location| {
        let file = strip_number(strip_number(location)?)?;
        Some(Frame::new(Language::JavaScript, function, file))
    };
    let Some(call) = text.strip_prefix("at ") else {
        // Firefox and Safari print `function@URL:line:column`.
        let (function, location) = text.split_once('@')?;
        let is_frame = location.contains("://") && !function.contains(": ");
        return script_frame(function, location).filter(|_| is_frame);
    };

    if let Some((function, location)) = call.split_once(" (")
        && let Some(frame) = script_frame(function, location.trim_end_matches(')'))
    {
        return Some(frame);
    }
    if let Some(frame) = script_frame("", call.trim_start_matches("async ")) {
        return Some(frame);
    }
    let (function, _) = call.split_once('(')?;
    (!function.contains(' ')).then(|| Frame::new(Language::Managed, function, ""))
}

/// Parses a traceback. The cause of an exception group is its first member.
fn parse_python<'a>(lines: &[&'a str]) -> Vec<Exception<'a>> {
    let starts_with = |line: &str, marker: &str| line.trim_start().starts_with(marker);
    let end = lines.iter().position(|it| starts_with(it, "+---"));
    let levels = lines[..end.unwrap_or(lines.len())].split(|it| starts_with(it, "+-+-"));

    let mut chain = Vec::new();
    let mut causes = Vec::new();
    for level in levels {
        // The last exception of the previous level is the group that contains this level.
        chain.extend(causes.pop());
        causes = parse_python_causes(level);
    }
    chain.extend(causes.into_iter().rev());
    chain
}

/// Returns the exceptions in the order in which Python prints them, the innermost first.
fn parse_python_causes<'a>(lines: &[&'a str]) -> Vec<Exception<'a>> {
    let lines = Vec::from_iter(lines.iter().map(|it| without_group_margin(it)));
    let is_separator = |it: &&str| it.starts_with(PYTHON_CAUSE) || it.starts_with(PYTHON_CONTEXT);

    let mut causes = Vec::new();
    let mut is_in_handler = false;
    for section in lines.split_inclusive(is_separator) {
        let last_frame = section.iter().rposition(|it| python_frame(it).is_some());
        let rest = &section[last_frame.map_or(0, |it| it + 1)..];
        let source = rest.first().filter(|it| it.starts_with(' '));
        // A handler that fails without `raise` has a bug of its own, and wraps nothing.
        if is_in_handler && source.is_some_and(|it| !it.trim_start().starts_with("raise")) {
            causes.clear();
        }

        let heading = rest.iter().find(|it| it.starts_with(|it| it != ' '));
        let frames = section.iter().rev().filter_map(|it| python_frame(it));
        causes.push(Exception {
            heading: heading.and_then(|it| parse_heading(it)),
            frames: frames.collect(),
        });
        is_in_handler = rest.last().is_some_and(|it| it.starts_with(PYTHON_CONTEXT));
    }
    causes
}

fn without_group_margin(line: &str) -> &str {
    match line.trim_start().strip_prefix('|') {
        Some(rest) => rest.strip_prefix(' ').unwrap_or(rest),
        None => line,
    }
}

fn python_frame(line: &str) -> Option<Frame<'_>> {
    let location = line.trim().strip_prefix("File \"")?;
    let (file, rest) = location.split_once("\", line ")?;
    let (_, function) = rest.split_once(", in ")?;
    Some(Frame::new(Language::Python, function, file))
}

/// Parses the first goroutine. Each frame has a line for its function and one for its file.
fn parse_go<'a>(lines: &[&'a str]) -> Exception<'a> {
    let mut frames = Vec::new();
    for (call, location) in lines.iter().zip(lines.iter().skip(1)) {
        let is_next_goroutine = call.starts_with("goroutine ") && !frames.is_empty();
        if is_next_goroutine || call.starts_with("created by ") {
            break;
        }
        let Some(file) = go_file(location) else {
            continue;
        };
        let arguments = call.rfind('(').filter(|_| call.ends_with(')'));
        match call[..arguments.unwrap_or(call.len())].trim() {
            // The frames so far are those of the function that recovered from the panic.
            "panic" | "runtime.gopanic" => frames.clear(),
            function => frames.push(Frame::new(Language::Go, function, file)),
        }
    }
    Exception {
        heading: None,
        frames,
    }
}

fn go_file(line: &str) -> Option<&str> {
    let location = line.strip_prefix(['\t', ' '])?.trim_start();
    let location = location.split_once(" +0x").map_or(location, |it| it.0);
    strip_number(location).filter(|file| file.ends_with(".go") || file.ends_with(".s"))
}

/// Parses the result of `Exception#full_message`, or a plain backtrace.
fn parse_ruby<'a>(lines: &[&'a str]) -> Vec<Exception<'a>> {
    let mut chain = Vec::<Exception<'a>>::new();
    for (frame, rest) in lines.iter().filter_map(|it| ruby_frame(it)) {
        // The first frame of each exception is followed by `: message (Type)`.
        let description = rest.strip_prefix(": ");
        if description.is_some() || chain.is_empty() {
            let parts = description.and_then(|it| it.strip_suffix(')')?.rsplit_once(" ("));
            let heading = parts.map(|(message, kind)| Heading { kind, message });
            let is_class = |it: &Heading<'_>| {
                it.kind.starts_with(char::is_uppercase) && !it.kind.contains(' ')
            };
            chain.push(exception_with(heading.filter(is_class)));
        }
        if let Some(current) = chain.last_mut() {
            current.frames.push(frame);
        }
    }
    chain
}

/// Returns the frame at the start of a line, and the rest of the line.
fn ruby_frame(line: &str) -> Option<(Frame<'_>, &str)> {
    let text = line.trim().trim_start_matches("from ");
    let (location, label) = text.split_once(":in ")?;
    let (function, rest) = label.strip_prefix(['`', '\''])?.split_once('\'')?;
    let frame = Frame::new(Language::Ruby, function, strip_number(location)?);
    Some((frame, rest))
}

/// Parses PHP's own format, which starts with the innermost exception.
fn parse_php<'a>(lines: &[&'a str]) -> Vec<Exception<'a>> {
    let mut chain = Vec::<Exception<'a>>::new();
    // A line names a function and the file of its caller, so a function's own file is on the line
    // before.
    let mut file = "";
    for line in lines {
        let call = php_call(line);
        let location = strip_number(line).and_then(|it| it.rsplit_once(" in "));
        let wrapper = line.strip_prefix("Next ");
        if wrapper.is_some() || chain.is_empty() {
            let text = location.map_or(*line, |(text, _)| text);
            let text = text.trim_start_matches("Next ");
            chain.push(exception_with(parse_heading(text)));
        }
        let Some(current) = chain.last_mut() else {
            continue;
        };

        if let Some((caller_file, function)) = call {
            let own_file = std::mem::replace(&mut file, caller_file);
            let frame = Frame::new(Language::Php, function, own_file);
            current.frames.push(frame);
        } else if line.ends_with(" {main}") {
            let frame = Frame::new(Language::Php, "", std::mem::take(&mut file));
            current.frames.push(frame);
        } else if let Some((_, thrown_in)) = location {
            file = thrown_in;
        }
    }
    chain.reverse();
    chain
}

/// Parses `#0 file(line): function(arguments)` into the file and the function.
fn php_call(line: &str) -> Option<(&str, &str)> {
    let (number, rest) = line.strip_prefix('#')?.split_once(' ')?;
    number.parse::<u32>().ok()?;
    let (location, call) = rest.split_once(": ")?;
    let (function, _) = call.split_once('(')?;
    let file = location.rsplit_once('(').map_or("", |(file, _)| file);
    Some((file, function))
}
