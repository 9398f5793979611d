//! The HTML elements that all pages share.

/// The style sheet of all pages.
pub const STYLE: &str = include_str!("style.css");
const SCRIPT: &str = include_str!("hover.js");

/// Renders a table row. `value` is HTML.
pub(crate) fn row(name: &str, value: &str) -> String {
    format!("<tr><td>{}</td><td>{value}</td></tr>\n", escaped(name))
}

/// Renders a table of plain text.
pub fn grid<'a>(
    heads: impl IntoIterator<Item = &'a str>,
    rows: impl IntoIterator<Item = Vec<String>>,
) -> String {
    let cell = |tag: &str, text: &str| format!("<{tag}>{}</{tag}>", escaped(text));
    let heads = String::from_iter(heads.into_iter().map(|it| cell("th", it)));
    let rows = rows.into_iter().map(|row| {
        let cells = String::from_iter(row.iter().map(|it| cell("td", it)));
        format!("<tr>{cells}</tr>\n")
    });
    let rows = String::from_iter(rows);
    format!("<div class=\"scrolls\"><table>\n<tr>{heads}</tr>\n{rows}</table></div>\n")
}

/// Wraps `body` in an HTML document.
pub fn shell(title: &str, body: &str) -> String {
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <title>{} – serf-sim</title>\n<style>\n{STYLE}</style>\n</head>\n\
         <body>\n<main>\n{body}</main>\n<div id=\"tip\" hidden></div>\n\
         <script>\n{SCRIPT}</script>\n</body>\n</html>\n",
        escaped(title)
    )
}

/// Renders a figure with a title and a note in plain text. `content` is HTML.
pub fn figure(title: &str, note: &str, content: &str) -> String {
    format!(
        "<figure class=\"wide\"><h2>{}</h2>\n<p class=\"note\">{}</p>\n{content}</figure>\n",
        escaped(title),
        escaped(note)
    )
}

/// Renders lines of plain text as a figure, or nothing if there are none.
pub fn list(title: &str, lines: &[String]) -> String {
    if lines.is_empty() {
        return String::new();
    }
    let items = lines
        .iter()
        .map(|line| format!("<li>{}</li>", escaped(line)));
    figure(title, "", &format!("<ul>{}</ul>", String::from_iter(items)))
}

/// Escapes text for HTML.
pub fn escaped(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace('"', "&quot;")
}

/// Formats an integer with thin spaces between thousands.
pub(crate) fn grouped(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (place, digit) in digits.chars().enumerate() {
        if place > 0 && (digits.len() - place).is_multiple_of(3) {
            out.push('\u{202f}');
        }
        out.push(digit);
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_are_grouped_and_markup_is_escaped() {
        assert_eq!(grouped(7), "7");
        assert_eq!(grouped(1_234_567), "1\u{202f}234\u{202f}567");
        assert_eq!(escaped("<a b=\"c\">&"), "&lt;a b=&quot;c&quot;&gt;&amp;");
    }
}
