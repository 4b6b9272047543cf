/** Adds a node, or replaces a lost one. */

import { Component, h } from "preact";
import { change, get, sleep } from "../../api/client";
import { isLost, mayHoldEvents, type Member, memberName, nameIn } from "../../lib/members";
import { count } from "../../lib/time";
import { Dialog } from "../dialog";
import { Form } from "../kit/form";
import { notify } from "../notices";
import { Field, value } from "../parts";

/** Entries that a node may lack when it is asked to vote. */
const CAUGHT_UP = 100;

interface State {
    id: string;
    address: string;
    old: string;
    /** What the dialog waits for. */
    progress: string;
}

export class NewMember extends Component<{ members: Member[]; close: () => void }, State> {
    state: State = { id: "", address: "", old: "", progress: "" };
    private readonly aborter = new AbortController();

    componentWillUnmount(): void {
        this.aborter.abort();
    }

    private discardsEvents(): boolean {
        return this.props.members.some((member) => String(member.node_id) === this.state.old && mayHoldEvents(member));
    }

    private async send(): Promise<void> {
        const { id, address, old } = this.state;
        const discard_events = this.discardsEvents() || undefined;
        const path = { node_id: Number(id) };
        this.setState({ progress: `Adding node ${id}…` });
        try {
            await change("PUT /v1/cluster/members/{node_id}", { path, query: { peer_address: address.trim() } });
            notify(`Node ${id} is joining as a learner.`);
            if (old) {
                await this.caughtUp(path.node_id);
                await change("PUT /v1/cluster/members/{node_id}/vote", { path, query: { instead_of: Number(old), discard_events } });
                notify(`Node ${id} is replacing ${nameIn(this.props.members, Number(old))}.`);
            }
            this.props.close();
        } catch (error) {
            this.setState({ progress: "" });
            if (!this.aborter.signal.aborted) throw error;
        }
    }

    /** The leader gives no vote to a node that lacks much of the log. */
    private async caughtUp(id: number): Promise<void> {
        const { signal } = this.aborter;
        for (;;) {
            const { members } = await get("GET /v1/cluster/members", { signal });
            const member = members.find((other) => other.node_id === id);
            const lag = member?.name && !isLost(member) ? member.lag : null;
            if (lag !== null && lag <= CAUGHT_UP) return;
            this.setState({ progress: `Node ${id} ${lag === null ? "is starting" : `is ${count(lag)} log entries behind`}. If you cancel, the node stays a learner and does not vote.` });
            await sleep(1_000, signal);
        }
    }

    render(): JSX.Element {
        const { members, close } = this.props;
        const { id, address, old, progress } = this.state;
        const next = Math.max(0, ...members.map((member) => member.node_id)) + 1;
        return (
            <Dialog title="Add or replace a node" close={close}>
                <Form action={old ? "Replace" : "Add"} run={() => this.send()} cancel={close}>
                    <p>First start the new node with its own certificate, an empty data directory and <code>cluster.join = true</code>.</p>
                    <div class="fields">
                        <Field label="New node ID" hint={`An ID that has never been used, such as ${next}`}>
                            <input autofocus inputMode="numeric" required pattern="\s*\d+\s*" value={id} onInput={(event) => this.setState({ id: value(event) })} />
                        </Field>
                        <Field label="Peer address" hint="host:port, such as 192.0.2.4:1516">
                            <input required value={address} onInput={(event) => this.setState({ address: value(event) })} />
                        </Field>
                        <Field label="Replaces" hint="The new node becomes a voter in place of the selected node">
                            <select value={old} onChange={(event) => this.setState({ old: value(event) })}>
                                <option value="">no node</option>
                                {members.filter((member) => member.voter && !member.leader).map((member) => (
                                    <option key={String(member.node_id)} value={String(member.node_id)}>{memberName(member)}</option>
                                ))}
                            </select>
                        </Field>
                    </div>
                    {old
                        ? <p class="why">The old node will be removed permanently, and all users will be logged out.{this.discardsEvents() ? " Events that still wait on its disk will be lost." : ""}</p>
                        : <p class="quiet">The node joins as a learner: it serves agents, but does not vote until you promote it.</p>}
                    <p role="status">{progress}</p>
                </Form>
            </Dialog>
        );
    }
}
