/** The button of a problem. It opens the dialog or the page with the fix, or shows the steps. */

import { Component, h } from "preact";
import { get } from "../../api/client";
import { can } from "../../api/permissions";
import type { ClusterProblem, Command, ProblemAdvice } from "../../api/schema";
import { planOf } from "../../pages/command";
import { Dialog } from "../dialog";
import { CopyBlock } from "../kit/copy_block";
import { withManualLinks } from "../kit/manual_link";
import { notifyFailure } from "../notices";
import { RetryDialog } from "../rollout/retry_dialog";

/** The node sends the advice, so a new kind of problem needs no change here. */
export function Fix(props: { problem: ClusterProblem }): JSX.Element {
    const { kind, command, advice, detail } = props.problem;
    if (kind === "stopped_command" && command && ["agent:restart", "agent:reconnect", "agent:upgrade"].some(can)) return <Retry id={command} />;
    return advice.page ? <a class="button" href={`#/${advice.page}`}>{advice.action}</a> : <Steps advice={advice} detail={detail} />;
}

/** Opens the dialog of the command's page, which shows a dry run first. */
class Retry extends Component<{ id: number }, { command: Command | null }> {
    state: { command: Command | null } = { command: null };

    render(): JSX.Element {
        const { command } = this.state;
        const read = () => get("GET /v1/commands/{command_id}", { path: { command_id: this.props.id }, query: { limit: 1 } });
        return (
            <div>
                <button type="button" onClick={() => read().then(({ command }) => this.setState({ command }), notifyFailure)}>Retry failed</button>
                {command ? <RetryDialog command={command} plan={planOf(command)} close={() => this.setState({ command: null })} /> : null}
            </div>
        );
    }
}

class Steps extends Component<{ advice: ProblemAdvice; detail: string }, { isOpen: boolean }> {
    state = { isOpen: false };

    render(): JSX.Element {
        const { action, steps } = this.props.advice;
        const items = steps.map(({ text, command }) => <div><p>{withManualLinks(text)}</p><CopyBlock text={command} label="text" /></div>);
        return (
            <div>
                <button type="button" onClick={() => this.setState({ isOpen: true })}>{action}</button>
                {this.state.isOpen ? <Dialog title={action} close={() => this.setState({ isOpen: false })}><p class="quiet">{this.props.detail}</p>{items}</Dialog> : null}
            </div>
        );
    }
}
