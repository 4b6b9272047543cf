//! Compares random role mappings with the `run_as` logins of a real manager.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use muster_wazuh::role_rule::{EvaluationBudget, RuleExpression, WazuhComparison};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use serde_json::{Map, Value, json};

use crate::client::Client;
use crate::report::note;
use crate::site::Site;

const SEED: u64 = 1;
const RULES: usize = 120;
const LOGINS: usize = 30;

/// Smallest number of pairs whose rule the import does not name. Without them, the comparison would prove nothing.
const UNNAMED_PAIRS: usize = 1_000;

const WORDS: [&str; 4] = ["soc", "soc-admins", "staff", "CN=soc,DC=example"];
const PATTERNS: [&str; 8] =
    ["r'^soc.*$'", "r's.+'", "r'^soc$'", "r'soc-*'", "r'^CN=soc,'", "r'soc.*'", "r'staff|soc-'", "r'(soc|staff)'"];

/// Fails if muster selects other logins than Wazuh with a rule that the import does not name, or with a replacement.
pub(crate) fn compare(site: &mut Site) -> Result<()> {
    site.managers[0].control("start")?;
    site.managers[0].until_api_listens()?;
    let (mut client, mut random) = (Client::new(site)?, StdRng::seed_from_u64(SEED));
    let mut rules: Vec<(u64, Value)> = Vec::new();
    while rules.len() < RULES {
        let rule = random_rule(&mut random, 2);
        if rules.iter().all(|(_, known)| *known != rule) {
            rules.push((create_role(&mut client, &format!("mapped-{}", rules.len()), &rule)?, rule));
        }
    }
    let (mut unnamed, mut unnamed_matches, mut replaced, mut different) = (0, 0, 0, 0);
    let mut faults = Vec::new();
    for _ in 0..LOGINS {
        let context = random_context(&mut random);
        let roles = roles_of_login(&mut client, &context)?;
        for (role, rule) in &rules {
            let WazuhComparison { differences, replacement } =
                WazuhComparison::of(rule.as_object().context("a rule is an object")?);
            let in_wazuh = roles.contains(role);
            different += usize::from(is_met(rule, &context) != in_wazuh);
            let equivalent = if differences.is_empty() {
                unnamed += 1;
                unnamed_matches += usize::from(in_wazuh);
                Some(rule.clone())
            } else {
                let replacement = replacement.filter(|_| differences.iter().all(|it| it.has_replacement()));
                replaced += usize::from(replacement.is_some());
                replacement
            };
            if let Some(equivalent) = equivalent.filter(|equivalent| is_met(equivalent, &context) != in_wazuh) {
                faults.push(format!("{rule} as {equivalent} with {context}: Wazuh says {in_wazuh}"));
            }
        }
    }
    note(&format!(
        "{} pairs of rule and login: {unnamed} with a rule that the import does not name, of which {unnamed_matches} \
         match; {replaced} with a replacement; {different} differ without replacements",
        RULES * LOGINS
    ));
    ensure!(faults.is_empty(), "seed {SEED}:\n{}", faults.join("\n"));
    ensure!(unnamed >= UNNAMED_PAIRS && unnamed_matches > 0 && replaced > 0, "too few pairs were compared");
    Ok(())
}

fn is_met(rule: &Value, context: &Value) -> bool {
    let budget = EvaluationBudget::new(Instant::now() + Duration::from_secs(60));
    RuleExpression::read(rule, &budget).is_ok_and(|rule| context.as_object().is_some_and(|it| rule.is_met_by(it)))
}

/// Creates a role that the rule gives, and returns its id.
fn create_role(client: &mut Client<'_>, name: &str, rule: &Value) -> Result<u64> {
    let mut create = |line: &str, body: String| {
        let (_, response, _) = client.send(line, &body)?;
        response["data"]["affected_items"][0]["id"].as_u64().with_context(|| format!("{line}: {response}"))
    };
    let role = create("POST /security/roles", json!({ "name": name }).to_string())?;
    let rule = create("POST /security/rules", json!({ "name": name, "rule": rule }).to_string())?;
    create(&format!("POST /security/roles/{role}/rules?rule_ids={rule}"), String::new())
}

fn roles_of_login(client: &mut Client<'_>, context: &Value) -> Result<BTreeSet<u64>> {
    let (_, response, _) = client.send("POST /security/user/authenticate/run_as", &context.to_string())?;
    let claims = response["data"]["token"].as_str().and_then(|token| token.split('.').nth(1));
    let claims = BASE64_URL_SAFE_NO_PAD.decode(claims.with_context(|| format!("{context}: {response}"))?)?;
    Ok(serde_json::from_value(serde_json::from_slice::<Value>(&claims)?["rbac_roles"].take())?)
}

fn random_rule(random: &mut StdRng, depth: u32) -> Value {
    let parts = |random: &mut StdRng| [random_rule(random, depth - 1), random_rule(random, depth - 1)];
    match if depth == 0 { 0 } else { random.random_range(0..16) } {
        0..10 => json!({ pick(random, &["MATCH", "MATCH$", "FIND", "FIND$"]): random_fields(random) }),
        10 | 11 => json!({ "NOT": random_rule(random, depth - 1) }),
        12 => json!({ "AND": parts(random) }),
        13 => json!({ "OR": parts(random) }),
        14 => json!({ "NOT": parts(random) }),
        _ => json!({ "MATCH": random_fields(random), "FIND": random_fields(random) }),
    }
}

/// Returns conditions that compare patterns only with text, because Wazuh fails the whole login otherwise.
fn random_fields(random: &mut StdRng) -> Map<String, Value> {
    let field = |random: &mut StdRng| {
        let text = match random.random_range(0..12) {
            0..5 => json!(pick(random, &WORDS)),
            5..8 => json!(pick(random, &PATTERNS)),
            8 => json!([pick(random, &PATTERNS), pick(random, &WORDS)]),
            _ => json!(random_words(random)),
        };
        match random.random_range(0..16) {
            0 => ("level".to_owned(), json!(random.random_range(1..3))),
            1 => ("org".to_owned(), json!({ "team": text })),
            2 => ("r'^(user|backend)_.*$'".to_owned(), text),
            _ => (pick(random, &["user_name", "backend_roles", "backend_roles", "team"]).to_owned(), text),
        }
    };
    (0..if random.random_ratio(1, 6) { 2 } else { 1 }).map(|_| field(random)).collect()
}

/// Returns claims without the forms that [`WazuhComparison::ALL_RULES`] lists.
fn random_context(random: &mut StdRng) -> Value {
    let sometimes_listed =
        |random: &mut StdRng, value: Value| if random.random_ratio(1, 4) { json!([value]) } else { value };
    let (level, org) = (json!(random.random_range(1..3)), json!({ "team": random_words(random) }));
    json!({
        "user_name": pick(random, &WORDS),
        "backend_roles": random_words(random),
        "level": sometimes_listed(random, level),
        "org": sometimes_listed(random, org),
    })
}

fn random_words(random: &mut StdRng) -> Vec<&'static str> {
    let mut words = WORDS.to_vec();
    words.shuffle(random);
    words.truncate([0, 1, 1, 2, 2, 2, 3][random.random_range(0..7)]);
    words
}

fn pick(random: &mut StdRng, texts: &[&'static str]) -> &'static str {
    texts.choose(random).expect("the list is not empty")
}
