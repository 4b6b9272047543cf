/** The form of a dialog. It is sent once at a time, and an error leaves it open with all that the user typed. */

import { Component, h } from "preact";
import { type Problem, problemFrom } from "../../api/problem";
import { Failure } from "../live";
import { notifyFailure } from "../notices";
import type { Children } from "../parts";

interface Props extends Children {
    class?: string;
    /** Text of the button that submits: a verb and its object. */
    action: string;
    /** Whether the form can be submitted. Default: always. */
    isReady?: boolean;
    isDangerous?: boolean;
    focusesCancel?: boolean;
    run: () => Promise<unknown>;
    cancel: () => void;
}

export class Form extends Component<Props, { isBusy: boolean; problem: Problem | null }> {
    state = { isBusy: false, problem: null as Problem | null };
    private isOpen = true;

    componentWillUnmount(): void {
        this.isOpen = false;
    }

    private async submit(event: Event): Promise<void> {
        event.preventDefault();
        if (this.state.isBusy) return;
        this.setState({ isBusy: true, problem: null });
        const problem = await this.props.run().then(() => null, problemFrom);
        if (this.isOpen) this.setState({ isBusy: false, problem });
        else if (problem) notifyFailure(problem); // Closing the dialog does not stop the action.
    }

    render(): JSX.Element {
        const [{ action, isReady = true, isDangerous, focusesCancel, cancel, children }, { isBusy, problem }] = [this.props, this.state];
        return (
            <form class={this.props.class} onSubmit={(event) => void this.submit(event)}>
                {children as JSX.Element[]}
                {problem ? <Failure problem={problem} /> : null}
                <footer>
                    <button type="button" autofocus={focusesCancel} onClick={cancel}>Cancel</button>
                    <button type="submit" class={isDangerous ? "primary danger" : "primary"} disabled={isBusy || !isReady}>{action}{isBusy ? "…" : ""}</button>
                </footer>
            </form>
        );
    }
}
