/** How long audit records stay, and how much memory they may use. */

import { Component, h } from "preact";
import { change, get } from "../../api/client";
import { can } from "../../api/permissions";
import type { AuditRetention } from "../../api/schema";
import { bytes, plural } from "../../lib/time";
import { Dialog } from "../dialog";
import { Form } from "../kit/form";
import { Live } from "../live";
import { notify } from "../notices";
import { Field, value } from "../parts";

export function RetentionDialog(props: { close: () => void }): JSX.Element {
    return (
        <Dialog title="Audit log retention" close={props.close}>
            <Live
                id="retention"
                kinds={[]}
                load={(signal) => get("GET /v1/audit/retention", { signal })}
                render={(current: AuditRetention) => <Limits current={current} close={props.close} />}
            />
        </Dialog>
    );
}

interface State {
    days: string;
    size: string;
}

class Limits extends Component<{ current: AuditRetention; close: () => void }, State> {
    state: State = { days: String(this.props.current.days), size: String(this.props.current.size_mib) };

    private async save(): Promise<void> {
        const json = { days: Number(this.state.days), size_mib: Number(this.state.size) };
        await change("PUT /v1/audit/retention", { json });
        notify(`Audit records are kept for ${plural(json.days, "day")}, up to ${json.size_mib} MiB.`);
        this.props.close();
    }

    render(): JSX.Element {
        const { current, close } = this.props;
        const { days, size } = this.state;
        const mayChange = can("security:update_config");
        const isLower = Number(days) < current.days || Number(size) < current.size_mib;
        return (
            <Form action="Save" isReady={mayChange} isDangerous={isLower} run={() => this.save()} cancel={close}>
                <p>
                    The records use {bytes(current.used_bytes)} of {current.size_mib} MiB.
                    {current.removed_early > 0 ? ` ${plural(current.removed_early, "record")} had to be removed early to free up space.` : ""}
                </p>
                <div class="fields">
                    <Field label="Days" hint="1 to 3,650">
                        <input type="number" required min="1" max="3650" disabled={!mayChange} value={days} onInput={(event) => this.setState({ days: value(event) })} />
                    </Field>
                    <Field label="Size in MiB" hint="8 to 2,048. Every node keeps the audit log in memory.">
                        <input type="number" required min="8" max="2048" disabled={!mayChange} value={size} onInput={(event) => this.setState({ size: value(event) })} />
                    </Field>
                </div>
                {isLower ? <p class="why">Records beyond the new limit are deleted permanently. Only an administrator can lower these limits.</p> : null}
            </Form>
        );
    }
}
