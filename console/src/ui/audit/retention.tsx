/** How long audit records stay, and how much memory they may use. */

import { Component, h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import { type Problem, problemFrom } from "../../api/problem";
import type { AuditRetention } from "../../api/schema";
import { bytes, plural } from "../../lib/time";
import { Dialog } from "../dialog";
import { Failure, Live } from "../live";
import { notify } from "../notices";
import { Field, value } from "../parts";

export function RetentionDialog(props: { close: () => void }): JSX.Element {
    return (
        <Dialog title="Audit log retention" close={props.close}>
            <Live
                id="retention"
                kinds={[]}
                load={(signal) => get("GET /v1/audit/retention", { signal })}
                render={(current: AuditRetention) => <Form current={current} close={props.close} />}
            />
        </Dialog>
    );
}

interface State {
    days: string;
    size: string;
    problem: Problem | null;
}

class Form extends Component<{ current: AuditRetention; close: () => void }, State> {
    state: State = { days: String(this.props.current.days), size: String(this.props.current.size_mib), problem: null };

    private async save(event: Event): Promise<void> {
        event.preventDefault();
        try {
            const json = { days: Number(this.state.days), size_mib: Number(this.state.size) };
            await change("PUT /v1/audit/retention", { json });
            notify(`Audit records are kept for ${plural(json.days, "day")}, up to ${json.size_mib} MiB.`);
            this.props.close();
        } catch (error) {
            this.setState({ problem: problemFrom(error) });
        }
    }

    render(): JSX.Element {
        const { current, close } = this.props;
        const { days, size, problem } = this.state;
        const mayChange = can("security:update_config");
        const isLower = Number(days) < current.days || Number(size) < current.size_mib;
        return (
            <form onSubmit={(event) => void this.save(event)}>
                <p>
                    The records use {bytes(current.used_bytes)} of {current.size_mib} MiB.
                    {current.removed_early > 0 ? ` ${plural(current.removed_early, "record")} had to be removed early to free up space.` : ""}
                </p>
                <div class="fields">
                    <Field label="Days" hint="1 to 3,650">
                        <input type="number" required min="1" max="3650" disabled={!mayChange} value={days} onInput={(event) => this.setState({ days: value(event) })} />
                    </Field>
                    <Field label="Size in MiB" hint="8 to 2,048. Held in memory on every node.">
                        <input type="number" required min="8" max="2048" disabled={!mayChange} value={size} onInput={(event) => this.setState({ size: value(event) })} />
                    </Field>
                </div>
                {isLower ? <p class="why">Records beyond the new limit are deleted permanently. Only an administrator can lower a value.</p> : null}
                {problem ? <Failure problem={problem} /> : null}
                <footer>
                    <button type="button" onClick={close}>Cancel</button>
                    <button type="submit" class={isLower ? "primary danger" : "primary"} disabled={!mayChange}>Save</button>
                </footer>
            </form>
        );
    }
}
