/** Makes a machine an agent: the user describes it, copies one command, and sees it arrive. */

import { Component, h } from "preact";
import { get } from "../api/client";
import { groupNames } from "../api/lists";
import { can } from "../api/permissions";
import type { AddCommand, Queries } from "../api/schema";
import { TYPING } from "../lib/pace";
import { link } from "../lib/route";
import { Arrivals } from "../ui/add_agent/arrivals";
import { CopyBlock } from "../ui/kit/copy_block";
import { PageHeader } from "../ui/kit/page_header";
import { Live } from "../ui/live";
import { checked, Field, Panel, value, Checkbox } from "../ui/parts";

const SYSTEMS = [["debian", "Debian, Ubuntu"], ["rhel", "RHEL, Amazon Linux"], ["windows", "Windows"], ["macos", "macOS"]] as const;

interface State {
    system: Queries["GET /v1/agents/add-command"]["system"];
    groups: string[];
    name: string;
    addresses: string;
    includesPassword: boolean;
}

export class AddAgentPage extends Component<object, State> {
    state: State = { system: "debian", groups: [], name: "", addresses: "", includesPassword: false };
    private readonly timers = new Map<string, number>();

    componentWillUnmount(): void {
        for (const timer of this.timers.values()) window.clearTimeout(timer);
    }

    /** Returns a field whose text enters the state when the user pauses or leaves it. */
    private field(key: "name" | "addresses", label: string, hint: string): JSX.Element {
        const commit = (event: Event, delay: number) => {
            const text = value(event);
            window.clearTimeout(this.timers.get(key));
            this.timers.set(key, window.setTimeout(() => this.setState({ ...this.state, [key]: text }), delay));
        };
        return (
            <Field label={label} hint={hint}>
                <input name={key} autocomplete="off" onInput={(event) => commit(event, TYPING)} onChange={(event) => commit(event, 0)} />
            </Field>
        );
    }

    render(): JSX.Element {
        const { system, groups, name, addresses, includesPassword } = this.state;
        const query = {
            system,
            groups,
            name: name.trim(),
            addresses: addresses.split(/[\s,]+/).filter(Boolean),
            include_password: includesPassword || undefined,
        };
        return (
            <div class="add-agent">
                <PageHeader title="Add agent" parent={{ title: "Agents", href: link(["agents"]) }} about="One command installs the Wazuh agent, enrolls it, and configures failover across all nodes.">
                    <a class="button" href={link(["agents"], { register: "1" })}>Register manually</a>
                </PageHeader>
                <Panel title="1. Describe the machine">
                    <fieldset class="options">
                        <legend>Operating system</legend>
                        {SYSTEMS.map(([key, title]) => (
                            <label key={key}><input type="radio" name="system" checked={key === system} onChange={() => this.setState({ system: key })} />{title}</label>
                        ))}
                    </fieldset>
                    <div>{can("group:read") ? <Live id="groups" kinds={[]} load={groupNames} render={(known: string[]) => this.groups(known)} /> : null}</div>
                    <div class="fields">
                        {this.field("name", "Name", "Defaults to the name in ossec.conf or the host name, so you can reuse the command on many machines.")}
                        {this.field("addresses", "Addresses", "Defaults to the cluster's addresses. Enter HOST, HOST:PORT or HOST:PORT:ENROLLMENT_PORT.")}
                    </div>
                </Panel>
                <Panel title={`2. Run this ${system === "windows" ? "in PowerShell, as administrator" : "in a shell on the machine"}`}>
                    <Live
                        id={JSON.stringify(query)}
                        kinds={[]}
                        load={(signal) => get("GET /v1/agents/add-command", { query, signal })}
                        render={(added: AddCommand) => this.command(added)}
                    />
                </Panel>
                {can("agent:read") ? <Panel title="3. Wait for the agent to connect"><Arrivals /></Panel> : null}
            </div>
        );
    }

    private groups(known: string[]): JSX.Element {
        const { groups } = this.state;
        const set = (name: string, isOn: boolean) => this.setState({ groups: isOn ? [...groups, name] : groups.filter((group) => group !== name) });
        return (
            <fieldset class="options">
                <legend>Groups <span class="quiet">(if you select none, the agent joins the groups in its ossec.conf, or the default group)</span></legend>
                {known.map((name) => (
                    <label key={name}><input type="checkbox" checked={groups.includes(name)} onChange={(event) => set(name, checked(event))} />{name}</label>
                ))}
            </fieldset>
        );
    }

    private command(added: AddCommand): JSX.Element {
        const servers = added.servers.map(({ address, port }) => `${address.includes(":") ? `[${address}]` : address}:${port}`);
        return (
            <div>
                <p>This installs Wazuh {added.version} if no agent is installed yet, and points the agent at {servers.join(", ")}.</p>
                <div>{added.warnings.map((warning) => <p key={warning} class="why">{warning}</p>)}</div>
                <div>{this.password(added)}</div>
                <CopyBlock text={added.command} label="command" />
                <p class="quiet">Wazuh 5.x agents (experimental) use an <a href={link(["settings", "tokens"])}>enrollment token</a> instead.</p>
            </div>
        );
    }

    private password({ password, may_include_password: mayInclude }: AddCommand): JSX.Element | null {
        if (password === "not_needed") return null;
        if (!mayInclude) return <p>The command prompts for the enrollment password. Ask a cluster administrator for it.</p>;
        return (
            <Checkbox label="Include the enrollment password instead of prompting for it. The password will end up in the shell history." isOn={this.state.includesPassword} set={(on) => this.setState({ includesPassword: on })} />
        );
    }
}
