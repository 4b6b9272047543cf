/** Where to find the manual, the API reference, and the pages for common tasks. */

import { h } from "preact";
import { link } from "../lib/route";
import { PageHeader } from "../ui/kit/page_header";
import { Panel, Table } from "../ui/parts";

/** Each task, the page of the console that helps with it, and its page in the manual. */
const TASKS: [task: string, page: [title: string, path: string] | null, manual: string][] = [
    ["Fix a problem", ["Overview", ""], "docs/operations/runbook.md"],
    ["Add an agent", ["Add agent", "add-agent"], "docs/guide/agents.md"],
    ["Change agent.conf safely", ["Groups", "groups"], "docs/guide/configuration.md"],
    ["Take a host out for maintenance", ["Cluster", "cluster"], "docs/operations/nodes.md#maintenance"],
    ["Upgrade muster", null, "docs/operations/runbook.md#upgrade-or-restart"],
    ["Test a failover", null, "docs/operations/drill.md"],
    ["Monitor muster", ["Notifications", "settings/notifications"], "docs/operations/monitoring.md"],
    ["Back up and restore", null, "docs/operations/backups.md"],
    ["Uninstall muster", null, "docs/operations/runbook.md#uninstall"],
];

export function HelpPage(): JSX.Element {
    const rows = TASKS.map(([task, page, manual]) => (
        <tr key={task}>
            <td>{task}</td>
            <td>{page ? <a href={link(page[1].split("/"))}>{page[0]}</a> : "–"}</td>
            <td class="wrap"><code>{manual}</code></td>
        </tr>
    ));
    return (
        <div>
            <PageHeader title="Help" />
            <Panel title="Documentation">
                <p>The manual starts at <code>docs/README.md</code>, in muster's repository and in <code>/usr/share/doc/muster</code> on hosts with the package.</p>
                <p>The <a href="/docs" target="_blank" rel="noopener">API reference</a> describes each operation of this node. For the command line, run <code>muster --help</code>.</p>
                <p>Press <kbd>Ctrl K</kbd> to find a page, an agent, a group or an action.</p>
            </Panel>
            <Panel title="Common tasks">
                <Table label="Common tasks" head={["Task", "In the console", "In the manual"]} empty="" rows={rows} />
            </Panel>
        </div>
    );
}
