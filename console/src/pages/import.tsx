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
            <PageHeader title="Import agents" parent={{ title: "Agents", href: link(["agents"]) }} about="Agents imported from a Wazuh manager keep their IDs and keys, so they do not have to re-enroll." />
            <div class="columns">
                <Panel title="Full import">
                    <p>Run this on the manager's host to preview the import. It covers agents, groups and their files, users, roles and the ruleset.</p>
                    <CopyBlock text="muster import --manager /var/ossec --dry-run" label="command" />
                    <p class="quiet">Then run it without <code>--dry-run</code> to import them.</p>
                </Panel>
                <Panel title="Keys only">
                    <p>Import up to {count(IMPORT_LIMIT)} agents from client.keys, after a dry run. The file contains no groups, so the agents join the default group.</p>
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
            <p><b>Dry run:</b> adds {plural(added.length, "agent")}. Already registered: {count(unchanged)}.</p>
            {conflicts.length > 0 ? <p><b>Skips {plural(conflicts.length, "agent")}.</b> Skipped agents cannot connect.</p> : null}
            {conflicts.slice(0, NAMED).map(({ id, reason }) => <p key={id} class="agent-names">{id}: {reason}</p>)}
            {conflicts.length > NAMED ? <p class="quiet"><code>muster import --dry-run</code> lists them all.</p> : null}
        </div>
    );
}
