/** Asks before an action that cannot be taken back. */

import { Component, h } from "preact";
import { type Problem, problemFrom } from "../../api/problem";
import { Observable } from "../../lib/emitter";
import { Dialog } from "../dialog";
import { Failure } from "../live";
import { notifyFailure } from "../notices";
import { Field, value } from "../parts";

export interface Question {
    title: string;
    /** The consequences. */
    body: string | JSX.Element;
    /** Text of the button: a verb and its object. */
    action: string;
    isDangerous?: boolean;
    /** Text that the user must type first. */
    typed?: string;
    /** Performs the action. If it fails, the dialog stays and shows the cause. */
    run: () => Promise<unknown>;
}

const asked = new Observable<Question | null>(null);

export function ask(question: Question): void {
    asked.set(question);
}

/** Shows the question of `ask`. The shell has one. */
export class ConfirmationHost extends Component<object, object> {
    private end: () => void = () => undefined;
    private readonly close = () => asked.set(null);

    componentDidMount(): void {
        this.end = asked.follow(() => this.forceUpdate());
        window.addEventListener("hashchange", this.close);
    }

    componentWillUnmount(): void {
        this.end();
        window.removeEventListener("hashchange", this.close);
        this.close();
    }

    render(): JSX.Element | null {
        return asked.value ? <Confirmation key={asked.value.title} question={asked.value} /> : null;
    }
}

interface State {
    text: string;
    isBusy: boolean;
    problem: Problem | null;
}

class Confirmation extends Component<{ question: Question }, State> {
    state: State = { text: "", isBusy: false, problem: null };

    private async submit(event: Event): Promise<void> {
        event.preventDefault();
        const { question } = this.props;
        this.setState({ isBusy: true, problem: null });
        try {
            await question.run();
            if (asked.value === question) asked.set(null);
        } catch (error) {
            // Closing the dialog does not stop the action.
            if (asked.value !== question) notifyFailure(error);
            this.setState({ isBusy: false, problem: problemFrom(error) });
        }
    }

    render(): JSX.Element {
        const { title, body, action, isDangerous, typed } = this.props.question;
        const { text, isBusy, problem } = this.state;
        const close = () => asked.set(null);
        return (
            <Dialog title={title} close={close}>
                <form onSubmit={(event) => void this.submit(event)}>
                    {typeof body === "string" ? <p>{body}</p> : body}
                    {typed
                        ? <Field label={`Type ${typed} to confirm`}><input autofocus value={text} onInput={(event) => this.setState({ text: value(event) })} /></Field>
                        : null}
                    {problem ? <Failure problem={problem} /> : null}
                    <footer>
                        <button type="button" autofocus={!typed} onClick={close}>Cancel</button>
                        <button type="submit" class={isDangerous ? "primary danger" : "primary"} disabled={isBusy || text.trim() !== (typed ?? "")}>{action}{isBusy ? "…" : ""}</button>
                    </footer>
                </form>
            </Dialog>
        );
    }
}
