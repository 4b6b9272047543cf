//! Reads and changes a node's `muster.toml` for the scripts of the Compose deployments.
//!
//! Users edit these files, so every spelling that a node accepts has to work, and their comments have to stay.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use muster_cli::input::password_file;
use muster_cli::private_files::write_private;
use toml_edit::{Array, DocumentMut, Item, TableLike, Value, table, value};

use crate::snapshot_file::{generate_key, public_key_in};

/// Comment of a value that the script has written, and may replace.
const MARK: &str = "# from secrets.sh";

/// File with the enrollment password, beside `muster.toml`.
const ENROLLMENT_PASSWORD: &str = "enrollment-password";

/// Arguments of `muster container setting`.
#[derive(Debug, Args)]
pub(crate) struct SettingArgs {
    file: PathBuf,
    /// Key, such as node.id.
    key: String,
}

/// Arguments of `muster container configure`.
#[derive(Debug, Default, Args)]
pub(crate) struct ConfigureArgs {
    file: PathBuf,
    /// Id of the cluster. A node of a new cluster does not join.
    #[arg(long)]
    cluster: Option<String>,
    /// Ids of a node and of its replacement.
    #[arg(long, num_args = 2, value_names = ["OLD", "NEW"])]
    replace: Vec<i64>,
    /// Files with the first passwords of wazuh and wazuh-wui.
    #[arg(long, num_args = 2, value_names = ["WAZUH", "WAZUH_WUI"])]
    passwords: Vec<PathBuf>,
    /// Whether new agents need the password in the file enrollment-password. Another protection stays as it is.
    #[arg(long)]
    protect_enrollment: Option<bool>,
    /// api.console_nodes, unless the user has written it.
    #[arg(long, value_delimiter = ',')]
    console_nodes: Vec<String>,
    /// api.agent_addresses, unless the user has written it.
    #[arg(long, value_delimiter = ',')]
    agent_addresses: Vec<String>,
    /// Turns backups on, encrypted with the key in this file. Its public key is kept in NAME.pub. If both files
    /// are missing, they get a new key.
    #[arg(long)]
    backup_key: Option<PathBuf>,
    /// Removes the balancer that only deploy/compose.yaml has.
    #[arg(long)]
    no_balancer: bool,
    /// node.data_dir.
    #[arg(long)]
    data_dir: Option<String>,
}

/// Prints a value, each element of a list on its own line, or the header of a table. Prints nothing for a missing key.
pub(super) fn print(SettingArgs { file, key }: &SettingArgs) -> anyhow::Result<()> {
    let document = read(file)?;
    let plain =
        |value: &Value| value.as_str().map_or_else(|| value.clone().decorated("", "").to_string(), str::to_owned);
    let lines: Vec<String> = match key.split('.').try_fold(document.as_item(), |item, name| item.get(name)) {
        Some(item) if item.is_table_like() => vec![format!("[{key}]")],
        Some(Item::Value(Value::Array(list))) => list.iter().map(plain).collect(),
        item => item.and_then(Item::as_value).map(plain).into_iter().collect(),
    };
    lines.iter().for_each(|line| println!("{line}"));
    Ok(())
}

/// Changes the file. It stays untouched if it already has these settings.
pub(super) fn configure(args: &ConfigureArgs) -> anyhow::Result<()> {
    let (file, mut document) = (&args.file, read(&args.file)?);
    let before = document.to_string();
    change(&mut document, args).with_context(|| format!("cannot change {}", file.display()))?;
    if document.to_string() != before {
        write_private(file, document.to_string().as_bytes())
            .with_context(|| format!("cannot write {}", file.display()))?;
    }
    Ok(())
}

fn read(file: &Path) -> anyhow::Result<DocumentMut> {
    let text = fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()))?;
    // The whole error would quote a line, which may contain a password.
    text.trim_start_matches('\u{feff}').parse().or_else(|error: toml_edit::TomlError| {
        let line =
            text.bytes().take(error.span().map_or(0, |span| span.start)).filter(|byte| *byte == b'\n').count() + 1;
        bail!("{}, line {line}: {}", file.display(), error.message())
    })
}

fn change(document: &mut DocumentMut, args: &ConfigureArgs) -> anyhow::Result<()> {
    if let Some(id) = &args.cluster {
        let cluster = section(document, "cluster")?;
        if cluster.get("id").and_then(Item::as_str) != Some(id) {
            set(cluster, "id", id);
            cluster.remove("join");
        }
    }
    if let [old, new] = args.replace[..] {
        replace_node(document, old, new)?;
    }
    for (key, file) in ["wazuh_password", "wazuh_wui_password"].into_iter().zip(&args.passwords) {
        let password = password_file::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        set(section(document, "users")?, key, password.reveal());
    }
    if let Some(is_protected) = args.protect_enrollment {
        protect_enrollment(section(document, "enrollment")?, is_protected);
    }
    for (key, addresses) in [("console_nodes", &args.console_nodes), ("agent_addresses", &args.agent_addresses)] {
        let is_marked = |item: &Item| {
            item.as_value().and_then(|it| it.decor().suffix()?.as_str()).is_some_and(|it| it.trim() == MARK)
        };
        if !addresses.is_empty() && section(document, "api")?.get(key).is_none_or(is_marked) {
            let list = Value::from(Array::from_iter(addresses)).decorated(" ", format!(" {MARK}"));
            set(section(document, "api")?, key, list);
        }
    }
    if args.no_balancer {
        let api = section(document, "api")?;
        if api
            .get("balancers")
            .and_then(Item::as_array)
            .is_some_and(|it| it.iter().map(Value::as_str).eq([Some("balancer")]))
        {
            api.remove("balancers");
        }
    }
    if let Some(key) = &args.backup_key {
        let (recipient, backup) = (public_key(key)?, section(document, "backup")?);
        backup.insert("directory", value("/var/lib/muster-backups"));
        backup.insert("recipients", value(Array::from_iter([recipient])));
    }
    if let Some(directory) = &args.data_dir {
        set(section(document, "node")?, "data_dir", directory);
    }
    Ok(())
}

/// Returns the public key of an identity file, which the operator may have moved away. Creates the first key.
fn public_key(file: &Path) -> anyhow::Result<String> {
    let read = |file: &Path| fs::read_to_string(file).with_context(|| format!("cannot read {}", file.display()));
    let write = |file: &Path, text: &str| {
        write_private(file, text.as_bytes()).with_context(|| format!("cannot write {}", file.display()))
    };
    let public = file.with_extension("pub");
    if !file.exists() && !public.exists() {
        write(file, &generate_key().0)?;
    }
    if file.exists() {
        write(&public, &public_key_in(&read(file)?).with_context(|| file.display().to_string())?)?;
    }
    Ok(read(&public)?.trim().to_owned())
}

/// Returns a section. An inline table becomes an ordinary one, because it can hold no comment.
fn section<'a>(document: &'a mut DocumentMut, name: &str) -> anyhow::Result<&'a mut dyn TableLike> {
    if let Some((mut key, item)) = document.get_key_value_mut(name)
        && let Some(inline) = item.as_inline_table()
    {
        let mut ordinary = inline.clone().into_table();
        // The comments above the key move to the header.
        ordinary.decor_mut().set_prefix(key.leaf_decor().prefix().cloned().unwrap_or_default());
        key.leaf_decor_mut().clear();
        *item = Item::Table(ordinary);
    }
    document.entry(name).or_insert_with(table).as_table_like_mut().with_context(|| format!("{name} is not a table"))
}

/// Sets a key. Unlike `insert`, it keeps the comments above an existing key.
fn set(section: &mut dyn TableLike, key: &str, new: impl Into<Value>) {
    *section.entry(key).or_insert(Item::None) = value(new);
}

fn replace_node(document: &mut DocumentMut, old: i64, new: i64) -> anyhow::Result<()> {
    let renumber = |owner: &mut dyn TableLike| {
        let id = owner.get_mut("id").and_then(Item::as_value_mut).filter(|id| id.as_integer() == Some(old));
        id.map(|id| {
            let decor = id.decor().clone();
            *id = new.into();
            *id.decor_mut() = decor;
        })
    };
    match section(document, "cluster")?.get_mut("members") {
        Some(Item::ArrayOfTables(members)) => members.iter_mut().for_each(|member| _ = renumber(member)),
        Some(Item::Value(Value::Array(members))) => {
            members.iter_mut().filter_map(Value::as_inline_table_mut).for_each(|member| _ = renumber(member));
        }
        _ => {}
    }
    if renumber(section(document, "node")?).is_some() {
        // The node waits until it is added.
        set(section(document, "cluster")?, "join", true);
    }
    Ok(())
}

fn protect_enrollment(enrollment: &mut dyn TableLike, is_protected: bool) {
    if is_protected && !["password", "password_file", "ssl_agent_ca"].iter().any(|key| enrollment.contains_key(key)) {
        enrollment.insert("password_file", value(ENROLLMENT_PASSWORD));
    } else if !is_protected && enrollment.get("password_file").and_then(Item::as_str) == Some(ENROLLMENT_PASSWORD) {
        enrollment.remove("password_file");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_keep_the_file_valid_and_its_comments() {
        let args = ConfigureArgs { console_nodes: vec!["a".to_owned()], ..ConfigureArgs::default() };
        for text in ["# mine\napi = { key = \"k\" }\n", "[api]\n# mine\nconsole_nodes = [] # from secrets.sh\n"] {
            let mut document: DocumentMut = text.parse().unwrap();
            change(&mut document, &args).unwrap();
            let written: toml::Table = document.to_string().parse().unwrap_or_else(|_| panic!("{document}"));
            assert_eq!(written["api"]["console_nodes"][0].as_str(), Some("a"));
            assert!(document.to_string().contains("# mine"), "{document}");
        }
    }

    #[test]
    fn replacement_works_in_every_spelling() {
        for text in [
            "[node]\r\nid=2  # mine\r\n[cluster]\r\nmembers = [{id=1}, { id = 2 }]\r\n",
            "node.id = 2 # mine\n[cluster]\n[[cluster.members]]\nid = 1\n[[cluster.members]]\nid = 2\n",
        ] {
            let mut document: DocumentMut = text.parse().unwrap();
            change(&mut document, &ConfigureArgs { replace: vec![2, 4], ..ConfigureArgs::default() }).unwrap();
            let expected = "node.id = 4\ncluster = { join = true, members = [{ id = 1 }, { id = 4 }] }";
            assert_eq!(document.to_string().parse::<toml::Table>(), expected.parse(), "{document}");
            assert!(document.to_string().contains("# mine"), "{document}");
        }
    }

    #[test]
    fn all_nodes_get_the_one_generated_backup_key() {
        let directory = tempfile::tempdir().unwrap();
        let key = directory.path().join("backup.key");
        let recipient = || {
            let mut document = DocumentMut::new();
            change(&mut document, &ConfigureArgs { backup_key: Some(key.clone()), ..ConfigureArgs::default() })
                .unwrap();
            document["backup"]["recipients"][0].as_str().unwrap().to_owned()
        };
        let (first, second) = (recipient(), recipient());
        assert_eq!([&first, &second], [&public_key_in(&fs::read_to_string(&key).unwrap()).unwrap(); 2]);
        fs::remove_file(&key).unwrap();
        assert_eq!((recipient(), key.exists()), (first, false), "the operator has moved the key away");
    }
}
