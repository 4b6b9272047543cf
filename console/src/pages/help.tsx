/** Where to find the manual, the API reference, and the pages for common tasks. */

import { h } from "preact";
import { ManualLink } from "../ui/kit/manual_link";
import { PageHeader } from "../ui/kit/page_header";
import { Panel, Table } from "../ui/parts";

/** Each task, its page in the manual, and the page of the console that helps with it. */
const TASKS: [task: string, manual: string, page?: [title: string, path: string]][] = [
    ["Fix a problem", "docs/operations/runbook.md", ["Overview", ""]],
    ["Find out why an agent is offline", "docs/guide/agent-not-connecting.md", ["Disconnected agents", "agents?status=disconnected"]],
    ["Add an agent", "docs/guide/agents.md", ["Add agent", "add-agent"]],
    ["Upgrade agents", "docs/guide/upgrade-agents.md", ["Agents", "agents"]],
    ["Change agent.conf safely", "docs/guide/configuration.md", ["Groups", "groups"]],
    ["Give a colleague read-only access", "docs/operations/users.md#give-a-colleague-read-only-access", ["Users", "settings/users"]],
    ["Take a host out for maintenance", "docs/operations/nodes.md#maintenance", ["Cluster", "cluster"]],
    ["Monitor muster", "docs/operations/monitoring.md", ["Notifications", "settings/notifications"]],
    ["Upgrade muster", "docs/operations/upgrade.md"],
    ["Test a failover", "docs/operations/drill.md"],
    ["Back up and restore", "docs/operations/backups.md"],
    ["Return to Wazuh", "docs/operations/migration.md"],
];

export function HelpPage(): JSX.Element {
    const rows = TASKS.map(([task, manual, page]) => (
        <tr key={task}>
            <td class="wrap"><ManualLink page={manual}>{task}</ManualLink></td>
            <td>{page ? <a href={`#/${page[1]}`}>{page[0]}</a> : "–"}</td>
        </tr>
    ));
    return (
        <div>
            <PageHeader title="Help" />
            <Panel title="Documentation">
                <p>Read or search the <ManualLink page="docs/README.md">manual</ManualLink>. Every node serves it, so it needs no internet access.</p>
                <p>The <a href="/docs" target="_blank" rel="noopener">API reference</a> describes each operation of this node. For the command line, run <code>muster --help</code>.</p>
                <p>Press <kbd>Ctrl K</kbd> to find a page, an agent, a group or an action.</p>
            </Panel>
            <Panel title="Common tasks">
                <Table label="Common tasks" head={["In the manual", "In the console"]} empty="" rows={rows} />
            </Panel>
        </div>
    );
}
