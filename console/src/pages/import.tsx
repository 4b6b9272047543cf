/** Takes over the agents of a Wazuh manager with their keys, so that they connect without a new enrollment. */

import { h } from "preact";
import { change } from "../api/client";
import type { AgentImport } from "../api/schema";
import { IMPORT_LIMIT, parseClientKeys } from "../lib/agents/client_keys";
import { link } from "../lib/route";
import { count, plural } from "../lib/time";
import { chooseFile } from "../ui/editor/transfer";
import { ask } from "../ui/kit/confirmation";
import { CopyBlock } from "../ui/kit/copy_block";
import { PageHeader } from "../ui/kit/page_header";
import { notify, notifyFailure } from "../ui/notices";
import { Panel } from "../ui/parts";

/** Conflicts that the question names. */
const NAMED = 20;

export function ImportPage(): JSX.Element {
    return (
        <div>
            <PageHeader title="Import agents" parent={{ title: "Agents", href: link(["agents"]) }} about="Agents of a Wazuh manager keep their ids and keys, and need no new enrollment." />
            <div class="columns">
                <Panel title="Everything of a manager">
                    <p>On the manager's host, this command shows what it takes over: agents, groups with their files, users, roles and the ruleset.</p>
                    <CopyBlock text="muster import --manager /var/ossec --dry-run" label="command" />
                    <p class="quiet">Without <code>--dry-run</code>, it imports them.</p>
                </Panel>
                <Panel title="Only the keys">
                    <p>For up to {count(IMPORT_LIMIT)} agents. The file has no groups, so the agents join the group default. You see a dry run first.</p>
                    <button type="button" class="primary" onClick={() => chooseFile((content) => void review(content).catch(notifyFailure))}>Choose client.keys</button>
                </Panel>
            </div>
        </div>
    );
}

async function review(content: Uint8Array): Promise<void> {
    const file = parseClientKeys(new TextDecoder().decode(content));
    const dryRun = await change("POST /v1/import/agents", { json: { ...file, dry_run: true, skip_conflicts: true }, isDryRun: true });
    const run = async () => {
        const { added, conflicts, written } = await change("POST /v1/import/agents", { json: { ...file, skip_conflicts: dryRun.conflicts.length > 0 } });
        if (!written && conflicts.length > 0) throw new Error(`Nothing was imported. Agent ${conflicts[0].id}: ${conflicts[0].reason}`);
        notify(`${plural(added.length, "agent")} imported, ${count(conflicts.length)} skipped.`);
        location.hash = link(["agents"]);
    };
    ask({ title: "Import these agents?", body: result(dryRun), action: `Import ${plural(dryRun.added.length, "agent")}`, run });
}

function result({ added, unchanged, conflicts }: AgentImport): JSX.Element {
    return (
        <div class="preview">
            <p><b>Dry run:</b> adds {plural(added.length, "agent")}. Registered already: {count(unchanged)}.</p>
            {conflicts.length > 0 ? <p><b>Skips {plural(conflicts.length, "agent")}.</b> Skipped agents cannot connect.</p> : null}
            {conflicts.slice(0, NAMED).map(({ id, reason }) => <p key={id} class="agent-names">{id}: {reason}</p>)}
            {conflicts.length > NAMED ? <p class="quiet"><code>muster import --dry-run</code> lists all.</p> : null}
        </div>
    );
}
