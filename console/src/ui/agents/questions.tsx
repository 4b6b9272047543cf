/** Changes of one agent. Each asks first. */

import { h } from "preact";
import { assign, restore } from "../../api/agents";
import { change } from "../../api/client";
import { type Agent, changed } from "../../api/lists";
import { Problem } from "../../api/problem";
import { ask } from "../kit/confirmation";
import { notify } from "../notices";
import { Field, value } from "../parts";

export function askRename(agent: Agent): void {
    let name = agent.name;
    const rename = (to: string) => change("PUT /v1/agents/{agent_id}/name", { path: { agent_id: agent.id }, json: { name: to } });
    ask({
        title: `Rename ${agent.name}`,
        body: (
            <div class="settings-form">
                <Field label="New name" hint="Used in the API and in future events. The agent keeps its ID, key and connection.">
                    <input autofocus required maxLength={128} {...{ defaultValue: name }} onInput={(event) => (name = value(event).trim())} />
                </Field>
            </div>
        ),
        action: "Rename agent",
        run: async () => {
            await rename(name);
            notify(`${agent.name} is now ${name}.`, async () => void (await rename(agent.name)));
        },
    });
}

/** `validFor` `0s` withdraws the approval. */
export async function approve(agent: Agent, validFor: string, address = ""): Promise<void> {
    changed(await change("PUT /v1/agents/reenrollment", { query: { agents_list: [agent.id], valid_for: validFor, address } }));
}

const VALIDITIES = [["1d", "1 day"], ["1h", "1 hour"], ["7d", "7 days"], ["30d", "30 days"]];

export function askApproval(agent: Agent): void {
    let [validFor, address] = ["1d", ""];
    ask({
        title: `Approve re-enrollment of ${agent.name}`,
        body: (
            <div class="settings-form">
                <p>Use this after a reinstall. The first machine to enroll with this name gets a new key, and inherits the agent's ID, groups and history.</p>
                <Field label="Valid for">
                    <select onChange={(event) => (validFor = value(event))}>
                        {VALIDITIES.map(([time, title]) => <option key={time} value={time}>{title}</option>)}
                    </select>
                </Field>
                <Field label="Allowed source" hint="An address, or a network such as 10.0.0.0/24.">
                    <input placeholder="any address" onInput={(event) => (address = value(event).trim())} />
                </Field>
            </div>
        ),
        action: "Approve",
        run: () => approve(agent, validFor, address.toLowerCase() === "any" ? "" : address),
    });
}

export function askActiveResponse(agent: Agent): void {
    let [command, lines] = ["", ""];
    ask({
        title: `Run an active response on ${agent.name}`,
        body: (
            <div class="settings-form">
                <p>The agent runs the program immediately with its full privileges, and does not report the result.</p>
                <Field label="Command" hint="A command from ar.conf, or ! followed by a program name, such as !restart-wazuh.">
                    <input autofocus required onInput={(event) => (command = value(event).trim())} />
                </Field>
                <Field label="Arguments" hint="One per line.">
                    <textarea rows={3} onInput={(event) => (lines = value(event))} />
                </Field>
            </div>
        ),
        action: "Run command",
        isDangerous: true,
        run: async () => {
            const json = { command, arguments: lines.split("\n").filter((line) => line.trim()) };
            changed(await change("PUT /active-response", { query: { agents_list: agent.id }, json }));
            notify(`${command} queued for ${agent.name}.`);
        },
    });
}

export function askCustomUpgrade(agent: Agent): void {
    let [name, installer] = ["", ""];
    ask({
        title: `Upgrade ${agent.name} with a custom package`,
        body: (
            <div class="settings-form">
                <Field label="Package" hint="Name of a .wpk file. The file must be in upgrades.directory on every node.">
                    <input autofocus required onInput={(event) => (name = value(event).trim())} />
                </Field>
                <Field label="Installer" hint="A script in the package. Defaults to upgrade.sh, or upgrade.bat on Windows.">
                    <input onInput={(event) => (installer = value(event).trim())} />
                </Field>
            </div>
        ),
        action: "Install the package",
        isDangerous: true,
        run: async () => {
            if (name.includes("/")) throw new Problem("Type the name of a file in upgrades.directory, not a path.", 400);
            const query = { agents_list: agent.id, file_path: `/${name}`, installer: installer || undefined };
            changed(await change("PUT /agents/upgrade_custom", { query }));
            notify(`The upgrade of ${agent.name} is queued. Follow its progress on the Commands page.`);
        },
    });
}

export function askOnlyGroup(agent: Agent, group: string): void {
    const [ids, before] = [[agent.id], agent.group ?? []];
    ask({
        title: `Keep only the group ${group}`,
        body: `${agent.name} will leave ${before.filter((other) => other !== group).join(", ")} and receive updated group files.`,
        action: "Leave the other groups",
        run: async () => {
            const { done, failed } = await assign(ids, group, true);
            changed({ data: { affected_items: done, failed_items: failed } });
            notify(`${agent.name} is now only in ${group}.`, () => restore(before.map((name, index) => ({ ids, group: name, isOnly: index === 0 }))));
        },
    });
}
