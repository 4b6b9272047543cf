/** The actions that exist only for a single agent. */

import { Component, h } from "preact";
import { get } from "../../api/client";
import { type Agent, changed } from "../../api/lists";
import { can } from "../../api/permissions";
import type { AgentKey } from "../../api/schema";
import { link } from "../../lib/route";
import { notifyFailure } from "../notices";
import { KeyDialog } from "./key_dialog";
import { Menu } from "./menu";
import { askActiveResponse, askApproval, askCustomUpgrade, askRename } from "./questions";

export function mayChangeRegistration(): boolean {
    return can("agent:create") && can("agent:delete");
}

export class MoreActions extends Component<{ agent: Agent }, { key: AgentKey | undefined }> {
    state: { key: AgentKey | undefined } = { key: undefined };

    /** The audit log records each read, so the page reads the key only on request. */
    private async showKey(): Promise<void> {
        try {
            const [key] = changed(await get("GET /agents/{agent_id}/key", { path: { agent_id: this.props.agent.id } }));
            this.setState({ key });
        } catch (error) {
            notifyFailure(error);
        }
    }

    render(): JSX.Element {
        const { agent } = this.props;
        const { key } = this.state;
        const item = (title: string, isAllowed: boolean, run: () => void) =>
            isAllowed ? <button key={title} type="button" class="plain item" onClick={run}>{title}</button> : null;
        return (
            <div>
                <Menu title="More">
                    {item("Rename", mayChangeRegistration(), () => askRename(agent))}
                    {item("Approve re-enrollment", mayChangeRegistration(), () => askApproval(agent))}
                    {item("Show key", true, () => void this.showKey())}
                    {item("Upgrade with a custom package", can("agent:upgrade"), () => askCustomUpgrade(agent))}
                    {item("Run active response", can("active-response:command"), () => askActiveResponse(agent))}
                    {can("security:read_config") ? <a class="item" href={link(["audit"], { object: `agent ${agent.id}` })}>Audit records</a> : null}
                </Menu>
                {key ? <KeyDialog name={agent.name} agent={key} close={() => this.setState({ key: undefined })} /> : null}
            </div>
        );
    }
}
