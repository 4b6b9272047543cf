//! Renders the OpenAPI document as an HTML page. The page has no scripts and loads no external files.

use std::fmt;
use std::fmt::{Display, Write};

use serde_json::{Map, Value};

use crate::openapi::schema::example;

/// Content security policy of the page: only inline styles.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'";

const STYLE: &str = include_str!("page.css");

/// Returns the page for a document.
pub(crate) fn of(document: &Value) -> String {
    let mut page = String::new();
    write(&mut page, document).expect("writing to a string cannot fail");
    page
}

fn write(page: &mut String, document: &Value) -> fmt::Result {
    let info = &document["info"];
    let title = Text(&info["title"]);
    write!(
        page,
        "<!doctype html><html lang=\"en\"><head><meta charset=\"utf-8\"><title>{title}</title>\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{POLICY}\">\
         <meta name=\"viewport\" content=\"width=device-width\"><style>{STYLE}</style></head><body>\
         <h1>{title} <small>{}</small></h1><p>{}</p>\
         <p>This page is also available as <a href=\"openapi.json\">openapi.json</a>. Get a token with \
         <code>POST /security/user/authenticate?raw=true</code>.</p><nav>",
        Text(&info["version"]),
        Text(&info["description"]),
    )?;
    for tag in items(&document["tags"]) {
        write!(page, "<a href=\"#{0}\">{0}</a> ", Text(&tag["name"]))?;
    }
    write!(page, "<a href=\"#schemas\">schemas</a></nav>")?;
    for tag in items(&document["tags"]) {
        write!(page, "<h2 id=\"{0}\">{0}</h2><p>{1}</p>", Text(&tag["name"]), Text(&tag["description"]))?;
        for (path, methods) in fields(&document["paths"]) {
            for (method, operation) in fields(methods).filter(|(_, operation)| operation["tags"][0] == tag["name"]) {
                self::operation(page, &method.to_uppercase(), path, operation)?;
            }
        }
    }
    write!(page, "<h2 id=\"schemas\">schemas</h2>")?;
    for (name, schema) in fields(&document["components"]["schemas"]) {
        write!(
            page,
            "<details id=\"schema-{name}\"><summary>{name}</summary><pre>{}</pre></details>",
            Shape(schema, 0)
        )?;
    }
    write!(page, "</body></html>")
}

fn operation(page: &mut String, method: &str, path: &str, operation: &Value) -> fmt::Result {
    let class = if operation["deprecated"] == true { "deprecated" } else { "" };
    write!(
        page,
        "<details id=\"{}\" class=\"{class}\"><summary><b class=\"{method}\">{method}</b> <code>{}</code> \
         {}</summary><p>{}</p>",
        Text(&operation["operationId"]),
        Escaped(path),
        Text(&operation["summary"]),
        Text(&operation["description"]),
    )?;
    write!(page, "<pre class=\"curl\">{}</pre>", Escaped(&curl(method, path, operation)))?;
    if items(&operation["parameters"]).next().is_some() {
        write!(page, "<table><tr><th>parameter<th>in<th>value<th>")?;
        for parameter in items(&operation["parameters"]) {
            let star = if parameter["required"] == true { " *" } else { "" };
            let [name, place, about] = ["name", "in", "description"].map(|key| Text(&parameter[key]));
            let shape = Shape(&parameter["schema"], 0);
            write!(page, "<tr><td><code>{name}</code>{star}<td>{place}<td><code>{shape}</code><td>{about}")?;
        }
        write!(page, "</table>")?;
    }
    for (media_type, content) in fields(&operation["requestBody"]["content"]) {
        write!(page, "<h3>body: {}</h3><pre>{}</pre>", Escaped(media_type), Shape(&content["schema"], 0))?;
    }
    for (media_type, content) in fields(&operation["responses"]["200"]["content"]) {
        write!(page, "<h3>response: {}</h3><pre>{}</pre>", Escaped(media_type), Shape(&content["schema"], 0))?;
    }
    let problems: Vec<&str> =
        fields(&operation["responses"]).map(|(status, _)| status).filter(|code| *code != "200").collect();
    write!(
        page,
        "<p>Other statuses, with a <a href=\"#schema-Problem\">problem</a>: {}.</p></details>",
        problems.join(", ")
    )
}

/// Returns a `curl` command for the operation, with the required parameters only.
fn curl(method: &str, path: &str, operation: &Value) -> String {
    let (mut path, mut query) = (path.to_owned(), Vec::new());
    for parameter in items(&operation["parameters"]).filter(|parameter| parameter["required"] == true) {
        let name = parameter["name"].as_str().unwrap_or_default();
        let schema = &parameter["schema"];
        let example = example(if schema["type"] == "array" { &schema["items"] } else { schema });
        if parameter["in"] == "path" {
            path = path.replace(&format!("{{{name}}}"), &example);
        } else {
            query.push(format!("{name}={example}"));
        }
    }
    let credentials = match &operation["security"][0] {
        Value::Object(scheme) if scheme.contains_key("token") => " -H \"Authorization: Bearer $TOKEN\"",
        Value::Object(_) => " -u \"$USER:$PASSWORD\"",
        _ => "",
    };
    let body = fields(&operation["requestBody"]["content"]).next();
    let body = body.map(|(media_type, _)| format!(" -H \"Content-Type: {media_type}\" --data-binary @body"));
    let query = if query.is_empty() { query.concat() } else { format!("?{}", query.join("&")) };
    format!("curl -X {method}{credentials}{} \"https://$NODE:55000{path}{query}\"", body.unwrap_or_default())
}

/// A schema in a short notation, at a nesting depth.
struct Shape<'a>(&'a Value, usize);

impl Display for Shape<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(schema, depth) = *self;
        if let Some(object) = schema["$ref"].as_str().and_then(|path| path.rsplit('/').next()) {
            return write!(f, "<a href=\"#schema-{object}\">{object}</a>");
        }
        if let Some(words) = schema["enum"].as_array() {
            return joined(f, words.iter().filter(|word| !word.is_null()).map(Text), " | ");
        }
        if let Some(either) = schema["anyOf"].as_array().or_else(|| schema["oneOf"].as_array()) {
            return joined(f, either.iter().map(|schema| Shape(schema, depth)), " or ");
        }
        match &schema["type"] {
            Value::Array(kinds) => joined(f, kinds.iter().map(|kind| OfKind(kind, schema, depth)), " or "),
            kind => OfKind(kind, schema, depth).fmt(f),
        }
    }
}

/// A schema for values of one type.
struct OfKind<'a>(&'a Value, &'a Value, usize);

impl Display for OfKind<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(kind, schema, depth) = *self;
        match kind.as_str() {
            Some("array") => write!(f, "[{}]", Shape(&schema["items"], depth)),
            Some("object") => match &schema["properties"] {
                Value::Object(properties) => object(f, properties, &schema["required"], depth),
                _ if schema["additionalProperties"].is_object() => {
                    write!(f, "{{*: {}}}", Shape(&schema["additionalProperties"], depth))
                }
                _ => f.write_str("{*}"),
            },
            Some(kind) => {
                f.write_str(kind)?;
                schema["pattern"].as_str().map_or(Ok(()), |pattern| write!(f, " {}", Escaped(pattern)))
            }
            None => f.write_str("any"),
        }
    }
}

fn object(f: &mut fmt::Formatter<'_>, properties: &Map<String, Value>, required: &Value, depth: usize) -> fmt::Result {
    let indent = "  ".repeat(depth + 1);
    f.write_str("{\n")?;
    for (name, schema) in properties {
        let mark = if items(required).any(|required| required == name) { "" } else { "?" };
        writeln!(f, "{indent}{}{mark}: {}", Escaped(name), Shape(schema, depth + 1))?;
    }
    write!(f, "{}}}", "  ".repeat(depth))
}

fn joined<T: Display>(f: &mut fmt::Formatter<'_>, parts: impl Iterator<Item = T>, between: &str) -> fmt::Result {
    for (place, part) in parts.enumerate() {
        if place > 0 {
            f.write_str(between)?;
        }
        part.fmt(f)?;
    }
    Ok(())
}

/// A value of the document as text. `null` becomes an empty text.
struct Text<'a>(&'a Value);

impl Display for Text<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Null => Ok(()),
            Value::String(text) => Escaped(text).fmt(f),
            other => other.fmt(f),
        }
    }
}

/// Text with escaped HTML characters. Text between backquotes becomes a `code` element.
struct Escaped<'a>(&'a str);

impl Display for Escaped<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut is_code = false;
        for c in self.0.chars() {
            match c {
                '&' => f.write_str("&amp;")?,
                '<' => f.write_str("&lt;")?,
                '>' => f.write_str("&gt;")?,
                '"' => f.write_str("&quot;")?,
                '`' => {
                    is_code = !is_code;
                    f.write_str(if is_code { "<code>" } else { "</code>" })?;
                }
                c => f.write_char(c)?,
            }
        }
        Ok(())
    }
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn fields(value: &Value) -> impl Iterator<Item = (&str, &Value)> {
    value.as_object().into_iter().flatten().map(|(name, value)| (&name[..], value))
}
