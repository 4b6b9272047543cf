/** Repeats a command for the agents for which it failed. The dry run is always visible before it can start. */

import { Component, h } from "preact";
import { type DryRun, type Retry, retry, retryDryRun } from "../../api/commands";
import { type Problem, problemFrom } from "../../api/problem";
import type { Command } from "../../api/schema";
import { progressOf } from "../../lib/progress";
import { link } from "../../lib/route";
import { count, plural } from "../../lib/time";
import { Dialog } from "../dialog";
import { Failure, Live } from "../live";
import { Checkbox } from "../parts";
import { Warnings } from "./warnings";
import { WindowOverride, WindowWait } from "./windows";

interface Props {
    command: Command;
    /** The plan in words. */
    plan: string;
    close: () => void;
}

interface State {
    choice: Retry;
    problem: Problem | null;
    isSending: boolean;
}

export class RetryDialog extends Component<Props, State> {
    state: State = {
        choice: {
            command: this.props.command.id,
            cancelled: progressOf(this.props.command).failed === 0,
            offline: this.props.command.rollout?.offline ?? "fail",
        },
        problem: null,
        isSending: false,
    };

    private async send(): Promise<void> {
        this.setState({ isSending: true });
        try {
            const { command } = await retry(this.state.choice);
            this.props.close();
            location.hash = link(["commands", String(command)]);
        } catch (error) {
            this.setState({ isSending: false, problem: problemFrom(error) });
        }
    }

    render(): JSX.Element {
        const { command, plan, close } = this.props;
        const { choice, problem } = this.state;
        const { cancelled } = progressOf(command);
        const isStaged = Boolean(command.configuration);
        const option = (isOn: boolean, change: (isOn: boolean) => Partial<Retry>, label: string) => (
            <Checkbox label={label} isOn={isOn} set={(on) => this.setState({ choice: { ...choice, ...change(on) } })} />
        );
        return (
            <Dialog title={`Retry command ${command.id}`} close={close}>
                <div>
                    <p>{isStaged ? "This stages the same files again for the whole group" : "This sends a new command to the agents that failed"}{plan ? `, with the same plan: ${plan}` : ""}.</p>
                    {cancelled > 0 && !isStaged ? option(choice.cancelled, (isOn) => ({ cancelled: isOn }), `Include the ${plural(cancelled, "agent")} that the rollout never reached`) : null}
                    {isStaged ? null : option(choice.offline === "wait", (isOn) => ({ offline: isOn ? "wait" : "fail" }), "Wait for offline agents")}
                    <WindowOverride isOn={Boolean(choice.override_windows)} set={(isOn) => this.setState({ choice: { ...choice, override_windows: isOn || undefined } })} />
                    {problem ? <Failure problem={problem} /> : null}
                    {/* With the key, the dry run of an earlier choice cannot start the command. */}
                    <Live key={JSON.stringify(choice)} id="" kinds={[]} every={5_000} load={(signal) => retryDryRun(choice, signal)} render={(result: DryRun) => this.preview(result)} />
                </div>
            </Dialog>
        );
    }

    private preview(result: DryRun): JSX.Element {
        const { targets, connected, failed_items: skipped } = result;
        return (
            <div>
                <div class="preview" role="status">
                    <p><b>Dry run:</b> targets {plural(targets, "agent")}, {count(connected)} of them connected now.</p>
                    {skipped.map(({ id, error }) => <p key={error.message} class="agent-names"><b>Skips {plural(id.length, "agent")}.</b> {error.message}</p>)}
                    <Warnings result={result} />
                    <WindowWait wait={result.windows} />
                </div>
                <footer>
                    <button type="button" onClick={this.props.close}>Cancel</button>
                    <button type="button" class="primary" disabled={targets === 0 || this.state.isSending} onClick={() => void this.send()}>
                        Retry {plural(targets, "agent")}
                    </button>
                </footer>
            </div>
        );
    }
}
