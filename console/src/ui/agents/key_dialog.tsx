/** Dialogs that show the key of an agent: after its registration by hand, or on request. */

import { Component, h } from "preact";
import { change } from "../../api/client";
import type { AgentKey } from "../../api/schema";
import { link } from "../../lib/route";
import { Dialog } from "../dialog";
import { CopyBlock } from "../kit/copy_block";
import { Form } from "../kit/form";
import { Field, value } from "../parts";

/** The key is Base64, so it needs no quotes in a shell. */
export function KeyDialog(props: { name: string; agent: AgentKey; close: () => void; isNew?: boolean }): JSX.Element {
    const { name, agent, close, isNew } = props;
    return (
        <Dialog title={isNew ? `${name} is registered as agent ${agent.id}` : `Key for ${name}`} close={close}>
            <div class="settings-form">
                <p>Any machine with this key can impersonate the agent. Keep it secret.</p>
                <CopyBlock text={agent.key} label="key" />
                <p>Import the key on the agent's host, then restart the agent. On Windows, use manage_agents.exe.</p>
                <CopyBlock text={`sudo /var/ossec/bin/manage_agents -i ${agent.key}`} label="command" />
                <footer>
                    {isNew ? <a class="button" href={link(["agents", agent.id])}>Open the agent</a> : null}
                    <button type="button" class="primary" onClick={close}>Done</button>
                </footer>
            </div>
        </Dialog>
    );
}

interface State {
    name: string;
    address: string;
    id: string;
    secret: string;
    agent: AgentKey | null;
}

export class RegistrationDialog extends Component<{ close: () => void }, State> {
    state: State = { name: "", address: "", id: "", secret: "", agent: null };

    private async send(): Promise<void> {
        const { name, address, id, secret } = this.state;
        const json = { name: name.trim(), ip: address.trim() || undefined };
        // By default, an insertion replaces an agent with the same name or address.
        const chosen = { id: id.trim() || undefined, key: secret.trim() || undefined, force: { enabled: false } };
        const { data } = await (chosen.id || chosen.key ? change("POST /agents/insert", { json: { ...json, ...chosen } }) : change("POST /agents", { json }));
        this.setState({ agent: data });
    }

    render(): JSX.Element {
        const { close } = this.props;
        const { name, address, id, secret, agent } = this.state;
        if (agent) return <KeyDialog name={name.trim()} agent={agent} close={close} isNew />;
        return (
            <Dialog title="Register an agent manually" close={close}>
                <Form class="settings-form" action="Register agent" isReady={name.trim() !== ""} run={() => this.send()} cancel={close}>
                    <p>Use this for a machine that cannot enroll itself. You will get a key to import on that machine.</p>
                    <Field label="Name">
                        <input autofocus maxLength={128} value={name} onInput={(event) => this.setState({ name: value(event) })} />
                    </Field>
                    <Field label="Allowed source" hint="An address, or a network such as 10.0.0.0/24. It cannot be changed later.">
                        <input placeholder="any" value={address} onInput={(event) => this.setState({ address: value(event) })} />
                    </Field>
                    <Field label="Id" hint="For example, 042.">
                        <input placeholder="next available ID" inputMode="numeric" value={id} onInput={(event) => this.setState({ id: value(event) })} />
                    </Field>
                    <Field label="Key" hint="64 letters and digits, as in client.keys.">
                        <input placeholder="a random key" autocomplete="off" value={secret} onInput={(event) => this.setState({ secret: value(event) })} />
                    </Field>
                </Form>
            </Dialog>
        );
    }
}
