/** Changes of one agent. Each asks first. */

import { h } from "preact";
import { assign, restore } from "../../api/agents";
import { change } from "../../api/client";
import type { Agent } from "../../api/lists";
import { Problem } from "../../api/problem";
import type { Failure } from "../../api/schema";
import { ask } from "../kit/confirmation";
import { notify } from "../notices";
import { Field, value } from "../parts";

/** Operations on lists of agents respond with 200 also if they refuse an agent. */
export function throwFailure([failure]: Failure[]): void {
    if (failure) throw new Problem(failure.error.message, 400, failure.error.code, "", failure.error.remediation ?? "");
}

export function askRename(agent: Agent): void {
    let name = agent.name;
    const rename = (to: string) => change("PUT /v1/agents/{agent_id}/name", { path: { agent_id: agent.id }, json: { name: to } });
    ask({
        title: `Rename ${agent.name}`,
        body: (
            <div class="agent-form">
                <Field label="New name" hint="The API and later events use it. The agent keeps its id, its key and its connection.">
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
    const { data } = await change("PUT /v1/agents/reenrollment", { query: { agents_list: agent.id, valid_for: validFor, address } });
    throwFailure(data.failed_items);
}

const VALIDITIES = [["1d", "1 day"], ["1h", "1 hour"], ["7d", "7 days"], ["30d", "30 days"]];

export function askApproval(agent: Agent): void {
    let [validFor, address] = ["1d", ""];
    ask({
        title: `Let ${agent.name} enroll again`,
        body: (
            <div class="agent-form">
                <p>For a reinstalled machine. The first one that enrolls with this name gets a new key, and keeps the id, the groups and the history.</p>
                <Field label="Valid for">
                    <select onChange={(event) => (validFor = value(event))}>
                        {VALIDITIES.map(([time, title]) => <option key={time} value={time}>{title}</option>)}
                    </select>
                </Field>
                <Field label="Only from" hint="An address, or a network such as 10.0.0.0/24.">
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
            <div class="agent-form">
                <p>The agent runs the program at once, with all its privileges. It does not report the result.</p>
                <Field label="Command" hint="A name in ar.conf, or ! and the name of a program, such as !restart-wazuh.">
                    <input autofocus required onInput={(event) => (command = value(event).trim())} />
                </Field>
                <Field label="Arguments" hint="One in each line.">
                    <textarea rows={3} onInput={(event) => (lines = value(event))} />
                </Field>
            </div>
        ),
        action: "Run command",
        isDangerous: true,
        run: async () => {
            const json = { command, arguments: lines.split("\n").filter((line) => line.trim()) };
            throwFailure((await change("PUT /active-response", { query: { agents_list: agent.id }, json })).data.failed_items);
            notify(`${command} is on its way to ${agent.name}.`);
        },
    });
}

export function askCustomUpgrade(agent: Agent): void {
    let [name, installer] = ["", ""];
    ask({
        title: `Upgrade ${agent.name} with a custom package`,
        body: (
            <div class="agent-form">
                <Field label="Package" hint="Name of a .wpk file in upgrades.directory of each node.">
                    <input autofocus required onInput={(event) => (name = value(event).trim())} />
                </Field>
                <Field label="Installer" hint="A script in the package. Empty: upgrade.sh, or upgrade.bat on Windows.">
                    <input onInput={(event) => (installer = value(event).trim())} />
                </Field>
            </div>
        ),
        action: "Install the package",
        isDangerous: true,
        run: async () => {
            if (name.includes("/")) throw new Problem("Type the name of a file in upgrades.directory, not a path.", 400);
            const query = { agents_list: agent.id, file_path: `/${name}`, installer: installer || undefined };
            throwFailure((await change("PUT /agents/upgrade_custom", { query })).data.failed_items);
            notify(`The upgrade of ${agent.name} is queued. The page Commands shows its progress.`);
        },
    });
}

export function askOnlyGroup(agent: Agent, group: string): void {
    const [ids, before] = [[agent.id], agent.group ?? []];
    ask({
        title: `Keep only the group ${group}`,
        body: `${agent.name} leaves ${before.filter((other) => other !== group).join(", ")}, and gets new group files.`,
        action: "Leave the other groups",
        run: async () => {
            throwFailure((await assign(ids, group, true)).failed);
            notify(`${agent.name} is only in ${group}.`, () => restore(before.map((name, index) => ({ ids, group: name, isOnly: index === 0 }))));
        },
    });
}
