/** Asks before an action that cannot be taken back. */

import { Component, h } from "preact";
import { Observable } from "../../lib/emitter";
import { Dialog } from "../dialog";
import { Field, value } from "../parts";
import { Form } from "./form";

export interface Question {
    title: string;
    /** The consequences. */
    body: string | JSX.Element;
    /** Text of the button: a verb and its object. It is observable if it depends on a field in the body. */
    action: string | Observable<string>;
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

class Confirmation extends Component<{ question: Question }, { text: string }> {
    state = { text: "" };
    private end: (() => void) | undefined;

    componentDidMount(): void {
        const { action } = this.props.question;
        if (typeof action !== "string") this.end = action.follow(() => this.forceUpdate());
    }

    componentDidUpdate(previous: { question: Question }): void {
        if (previous.question === this.props.question) return;
        this.end?.();
        this.componentDidMount();
    }

    componentWillUnmount(): void {
        this.end?.();
    }

    private async submit(): Promise<void> {
        const { question } = this.props;
        await question.run();
        if (asked.value === question) asked.set(null);
    }

    render(): JSX.Element {
        const { title, body, action, isDangerous, typed } = this.props.question;
        const { text } = this.state;
        const close = () => asked.set(null);
        return (
            <Dialog title={title} close={close}>
                <Form action={typeof action === "string" ? action : action.value} isReady={text.trim() === (typed ?? "")} isDangerous={isDangerous} focusesCancel={!typed} run={() => this.submit()} cancel={close}>
                    {typeof body === "string" ? <p>{body}</p> : body}
                    {typed
                        ? <Field label={`Type ${typed} to confirm`}><input autofocus value={text} onInput={(event) => this.setState({ text: value(event) })} /></Field>
                        : null}
                </Form>
            </Dialog>
        );
    }
}
