//! Finds the places of secrets in XML, JSON, assignments, URLs, commands and PEM. Each format is also found inside the others.

use std::ops::Range;

use super::{MASK, is_secret_name, is_value};

const QUOTES: [char; 2] = ['"', '\''];

/// Programs that take a password after a short option. For most others, such as `ssh`, `-p` is a port or a path. If the
/// option ends with a space, the password may be the next word. Otherwise that word is another argument.
const PASSWORD_OPTIONS: [(&[&str], &str); 6] = [
    (&["7z", "mariadb", "mariadb-admin", "mariadb-dump", "mysql", "mysqladmin", "mysqlcheck", "mysqldump"], "-p"),
    (&["cqlsh", "mongo", "mongodump", "mongoexport", "mongosh", "psexec", "sshpass"], "-p "),
    (&["bcp", "ipmitool", "mosquitto_pub", "mosquitto_sub", "osql", "sqlcmd"], "-P "),
    (&["ldapsearch", "ldapwhoami"], "-w "),
    (&["redis-cli", "valkey-cli"], "-a "),
    (&["scp", "sftp", "ssh"], ""), // these end the options of sshpass
];

/// Returns the places of the secrets in all formats.
pub(super) fn values(text: &str) -> Vec<Range<usize>> {
    let mut search = Search { text, is_element: is_secret_name, values: Vec::new() };
    search.elements(0..text.len(), false, None);
    search.json_fields();
    search.assignments();
    search.url_passwords();
    search.arguments();
    search.short_options();
    search.private_keys();
    search.values
}

/// Returns the places of the command lines in `agent.conf`.
pub(super) fn commands(text: &str) -> Vec<Range<usize>> {
    let mut search = Search { text, is_element: |name| name.eq_ignore_ascii_case("command"), values: Vec::new() };
    search.elements(0..text.len(), false, None);
    search.values
}

struct Search<'a> {
    text: &'a str,
    /// Selects the XML elements by their name.
    is_element: fn(&str) -> bool,
    values: Vec<Range<usize>>,
}

impl Search<'_> {
    /// Adds a place without the white space around it, unless it is empty or a switch.
    fn add(&mut self, place: Range<usize>) {
        let text = &self.text[place.clone()];
        if is_value(text) {
            let end = place.start + text.trim_end().len();
            self.values.push(end - text.trim().len()..end);
        }
    }

    /// Finds `<name>value</name>` in one part of the file, also in comments. A start tag without any end tag after it is
    /// a placeholder in prose. `unclosed` is the start of a value that no end tag has followed yet: any end tag ends such
    /// a value, because the right one may be missing.
    fn elements(&mut self, Range { mut start, end }: Range<usize>, is_comment: bool, mut unclosed: Option<usize>) {
        let text = self.text;
        let mut open: Option<(&str, usize)> = None;
        while let Some(at) = text[start..end].find('<').map(|offset| start + offset) {
            start = at + 1;
            let rest = &text[start..end];
            if !is_comment && let Some(length) = comment_length(rest) {
                // Only the first comment inside a value can end it. The cost would be quadratic otherwise.
                let inherited = unclosed.filter(|from| self.values.last().is_none_or(|last| last.end <= *from));
                self.elements(start..start + length, true, inherited);
                start += length;
                continue;
            }
            let Some((tag, _)) = rest.split('<').next().and_then(|piece| piece.split_once('>')) else { continue };
            let name = tag.split_ascii_whitespace().next().unwrap_or_default();
            if (self.is_element)(name) && !tag.ends_with('/') {
                let from = start + tag.len() + 1;
                (open, unclosed) = (Some((name, from)), unclosed.or(Some(from)));
            } else if let Some(name) = name.strip_prefix('/') {
                let closed = open.take_if(|(open, _)| open.eq_ignore_ascii_case(name)).map(|(_, from)| from);
                if let Some(from) = unclosed.take().or(closed) {
                    self.add(from..at);
                }
            }
        }
    }

    /// Finds `"name": "value"` and `"name": 1234`.
    fn json_fields(&mut self) {
        let text = self.text;
        for (at, _) in text.match_indices('"') {
            let Some((name, rest)) = text[at + 1..].split_once('"') else { break };
            let Some(value) = rest.trim_start().strip_prefix(':').filter(|_| is_secret_name(name)) else { continue };
            let value = value.trim_start();
            let start = text.len() - value.len();
            if value.starts_with(MASK) {
                self.add(start..start + MASK.len());
            } else if value.starts_with(|first: char| first.is_ascii_digit()) {
                let rest = value.trim_start_matches(|sign: char| sign.is_ascii_alphanumeric() || ".+-".contains(sign));
                self.add(start..text.len() - rest.len());
            } else if let Some(string) = value.strip_prefix('"') {
                // A pattern such as "(\S+)" is no valid string.
                if let Some(length) = json_string_length(string) {
                    self.add(start + 1..start + 1 + length);
                }
            }
        }
    }

    /// Finds `name = value` and `name: value` at the start of a line. The place includes quotes, a comment, and the
    /// lines that continue the value.
    fn assignments(&mut self) {
        let text = self.text;
        let mut rest = text.trim_start_matches('\u{feff}');
        while let Some(line) = rest.split_inclusive('\n').next() {
            let (line_start, mut length) = (text.len() - rest.len(), line.len());
            if let Some((column, value)) = assignment(line) {
                length += continuation(value, column, &rest[length..]);
                let start = line_start + line.len() - value.len();
                let value = &text[start..line_start + length];
                self.add(start..start + before_markup(value).unwrap_or_else(|| without_end_tags(value)).len());
            }
            rest = &rest[length..];
        }
    }

    /// Finds the password in `scheme://user:password@host`.
    fn url_passwords(&mut self) {
        let text = self.text;
        for (at, separator) in text.match_indices("://") {
            let start = at + separator.len();
            let Some((login, _)) = word(&text[start..], "/?#").rsplit_once('@') else { continue };
            if let Some((user, password)) = login.split_once(':')
                && !is_placeholder(password)
            {
                self.add(start + user.len() + 1..start + login.len());
            }
        }
    }

    /// Finds `--name value` and `--name=value`.
    fn arguments(&mut self) {
        let text = self.text;
        for (at, dashes) in text.match_indices("--") {
            if !text[..at].ends_with([' ', '\t', '\n', '"', '\'', '>']) {
                continue;
            }
            let rest = &text[at + dashes.len()..];
            let name = word(rest, "=");
            let is_switch = ["no-", "ask-", "skip-"].iter().any(|start| name.starts_with(start));
            let Some(rest) = rest[name.len()..].strip_prefix([' ', '=']) else { continue };
            if is_switch || !is_secret_name(name) {
                continue;
            }
            self.add_argument(rest);
        }
    }

    /// Finds the password in commands such as `sshpass -p value` and `mysql -pvalue`. Reading each word is slow, so this
    /// skips the commands that have no dash.
    fn short_options(&mut self) {
        let (text, mut start, mut end) = (self.text, 0, 0);
        for line in text.split_inclusive('\n') {
            end += line.len();
            let is_continued = line.trim_end().ends_with(['\\', '^', '`']) && end < text.len();
            if !is_continued {
                if text[start..end].contains('-') {
                    self.short_options_in(start..end);
                }
                start = end;
            }
        }
    }

    /// Searches one line of commands, with its continuation lines.
    fn short_options_in(&mut self, Range { mut start, end }: Range<usize>) {
        let (text, mut value_end, mut option) = (self.text, 0, "");
        // The quote that has opened the current argument of the program. Inside it, `;` does not end the command.
        let mut open_quote = None;
        for piece in text[start..end].split_inclusive([' ', '\t', '\n', '"', '\'', '>', '<', ';', '|', '&']) {
            let rest = &text[start..];
            // A value can contain many pieces. They are not searched again, so that the cost stays linear.
            let is_in_value = start < value_end;
            start += piece.len();
            if is_in_value {
                continue;
            }
            if let Some(value) = rest.strip_prefix(option.trim_end()).filter(|_| !option.is_empty()) {
                if option.ends_with(' ') || !value.starts_with(' ') {
                    value_end = self.add_argument(value);
                }
                option = "";
            } else if piece.len() > 1
                && let Some(found) = password_option(word(piece, ";|&"))
            {
                (option, open_quote) = (found, None);
            } else if let Some(quote) = piece.chars().next_back().filter(|last| QUOTES.contains(last)) {
                open_quote = if open_quote == Some(quote) { None } else { open_quote.or(Some(quote)) };
            }
            if piece.ends_with('<') || (open_quote.is_none() && piece.ends_with([';', '|', '&'])) {
                option = "";
            }
        }
    }

    /// Adds the argument with which `rest`, the end of the file, begins, and returns its end. The place excludes quotes.
    fn add_argument(&mut self, rest: &str) -> usize {
        // Inside a string, the quotes are escaped.
        let rest = rest.trim_start_matches([' ', '\\']);
        let (rest, value) = match rest.chars().next().filter(|first| QUOTES.contains(first)) {
            Some(quote) => (&rest[1..], rest[1..].split([quote, '\n', '<']).next().unwrap_or_default()),
            None => (rest, word(rest, "")),
        };
        let (start, value) = (self.text.len() - rest.len(), value.trim_end_matches('\\'));
        if !is_placeholder(value) && !value.starts_with([' ', '-']) {
            self.add(start..start + value.len());
        }
        start + value.len()
    }

    /// Finds the bodies of private keys in PEM or PGP format, also if the first or last line is missing.
    fn private_keys(&mut self) {
        let text = self.text;
        // The end of the previous boundary, and whether it began a key.
        let (mut from, mut is_open) = (0, false);
        for (at, label) in text.match_indices("PRIVATE KEY").filter(|(at, label)| {
            ["-----", " BLOCK-----"].iter().any(|dashes| text[at + label.len()..].starts_with(dashes))
        }) {
            let start = text[from..at].rfind("-----").map_or(at, |offset| from + offset);
            let is_end = text[start..].starts_with("-----END ");
            if is_end {
                self.add(from..start);
            } else if is_open {
                self.add_unfinished_key(from..start);
            }
            let rest = text[at + label.len()..].trim_start_matches(" BLOCK");
            (from, is_open) = (text.len() - rest.len() + "-----".len(), !is_end);
        }
        if is_open {
            self.add_unfinished_key(from..text.len());
        }
    }

    /// Adds a key without its last line. In XML, it ends with its element.
    fn add_unfinished_key(&mut self, place: Range<usize>) {
        self.add(place.start..self.text[place.clone()].find("</").map_or(place.end, |offset| place.start + offset));
    }
}

/// Returns the entry of [`PASSWORD_OPTIONS`] for the path of a program.
fn password_option(path: &str) -> Option<&'static str> {
    let name = path.rsplit(['/', '\\']).next().unwrap_or_default().trim_end_matches(".exe");
    let has_name = |programs: &[&str]| programs.iter().any(|program| program.eq_ignore_ascii_case(name));
    PASSWORD_OPTIONS.into_iter().find_map(|(programs, option)| has_name(programs).then_some(option))
}

/// Returns the start of a text, up to white space, a quote, markup, or one of the signs in `ends`.
fn word<'a>(text: &'a str, ends: &str) -> &'a str {
    let is_end = |sign: char| sign.is_whitespace() || "\"'<>".contains(sign) || ends.contains(sign);
    text.split(is_end).next().unwrap_or_default()
}

/// Returns whether the value in a URL or a command is a variable, a pattern, or a word of prose.
fn is_placeholder(value: &str) -> bool {
    let words = ["%s", "and", "argument", "flag", "is", "option", "or", "parameter", "password", "to", "token"];
    value.starts_with(['$', '{', '(', '[', '\\', '.'])
        || words.iter().any(|word| value.trim_end_matches(['.', ',']).eq_ignore_ascii_case(word))
}

/// Returns the length of a JSON string that begins after its opening quote, if the string is valid.
fn json_string_length(rest: &str) -> Option<usize> {
    let mut bytes = rest.bytes().enumerate();
    loop {
        match bytes.next()? {
            (at, b'"') => return Some(at),
            (_, b'\\') => _ = bytes.next().filter(|(_, escaped)| br#""\/bfnrtu"#.contains(escaped))?,
            (_, ..b' ') => return None,
            _ => {}
        }
    }
}

/// Returns the length of the comment that begins after a `<`. For agents, `<!` begins one, and `-->` or `!>` ends it.
fn comment_length(rest: &str) -> Option<usize> {
    let is_declaration = |body: &&str| body.starts_with(|first: char| first == '[' || first.is_ascii_alphabetic());
    let body = rest.strip_prefix('!').filter(|body| !is_declaration(body))?;
    let end = body.match_indices('>').find(|(at, _)| body[..*at].ends_with("--") || body[..*at].ends_with('!'));
    Some(end.map_or(rest.len(), |(at, _)| 1 + at))
}

/// Returns the column of the name and the rest of the line from the value on, if a line assigns a secret. The value must
/// be one word or a quoted text, and not be taken from a variable.
fn assignment(line: &str) -> Option<(usize, &str)> {
    let statement = line.trim_start().trim_start_matches("export ").trim_start_matches(['-', ' ', '$']);
    let (_, value) = ["=", ": "].iter().filter_map(|sign| statement.split_once(sign)).find(|(name, value)| {
        let value = value.split(" #").next().unwrap_or_default().trim();
        let bare = value.trim_matches(QUOTES);
        let is_literal =
            value.starts_with(QUOTES) || !(value.contains([' ', '(', '[']) || ["None", "nil"].contains(&value));
        is_secret_name(name.trim_end()) && is_literal && !bare.starts_with(['$', '<']) && is_value(bare)
    })?;
    Some((line.len() - statement.len(), value.trim_start()))
}

/// Returns the length of the lines that continue a value: inside its quotes, after a backslash, or indented beyond the
/// column of its name. An indented tag belongs to the surrounding XML.
fn continuation(value: &str, column: usize, following: &str) -> usize {
    let mut open_quote = value.chars().next().filter(|first| QUOTES.contains(first) && !value[1..].contains(*first));
    let (mut previous, mut length) = (value, 0);
    for line in following.split_inclusive('\n') {
        let text = line.trim_start();
        let is_indented = text.is_empty() || (line.len() - text.len() > column && !text.starts_with('<'));
        if !(open_quote.is_some() || is_indented || previous.trim_end().ends_with('\\')) {
            break;
        }
        open_quote = open_quote.filter(|quote| !line.contains(*quote));
        (previous, length) = (line, length + line.len());
    }
    length
}

/// Returns a quoted or masked value, if an end tag or the end of a comment follows it.
fn before_markup(value: &str) -> Option<&str> {
    let length = match value.chars().next().filter(|first| QUOTES.contains(first)) {
        Some(quote) => value[1..].find(quote).filter(|end| !value[..=*end].ends_with('\\'))? + 2,
        None => value.starts_with(MASK).then_some(MASK.len())?,
    };
    ["</", "-->"]
        .iter()
        .any(|markup| value[length..].trim_start_matches(' ').starts_with(markup))
        .then(|| &value[..length])
}

/// Removes the end tags after an assignment in an element, so that the masked file is still XML.
fn without_end_tags(value: &str) -> &str {
    let is_name = |name: &str| name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let mut value = value.trim_end();
    while let Some((before, name)) = value.strip_suffix('>').and_then(|value| value.rsplit_once("</"))
        && is_name(name)
        && is_value(before)
    {
        value = before.trim_end();
    }
    value
}
