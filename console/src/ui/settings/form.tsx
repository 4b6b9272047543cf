/** A button that opens a form in a dialog. */

import { Component, h } from "preact";
import { Dialog } from "../dialog";
import { Form } from "../kit/form";
import { notify } from "../notices";
import { Field, value } from "../parts";

/** The values of an open form. */
export interface Inputs<T> {
    values: T;
    set: (changed: Partial<T>) => void;
    /** Returns a text field for one value. */
    text: (name: { [K in keyof T]: T[K] extends string ? K : never }[keyof T], label: string, hint?: string, more?: JSX.HTMLAttributes) => JSX.Element;
}

interface Props<T> {
    /** Text and class of the button. */
    label: string;
    class?: string;
    title: string;
    /** Text of the button that submits: a verb and its object. */
    action: string;
    initial: T;
    fields: (inputs: Inputs<T>) => JSX.Element;
    /** Whether the values can be submitted. Default: always. */
    isReady?: (values: T) => boolean;
    /** Returns a message, or a result that stays in the dialog until the user closes it. */
    run: (values: T) => Promise<string | JSX.Element | undefined>;
}

interface State<T> {
    /** `null` while the dialog is closed. */
    values: T | null;
    result: JSX.Element | null;
}

const CLOSED = { values: null, result: null };

export class FormButton<T> extends Component<Props<T>, State<T>> {
    state: State<T> = { ...CLOSED };
    private readonly close = () => this.setState(CLOSED);

    private async submit(values: T): Promise<void> {
        const result = await this.props.run(values);
        if (typeof result === "object") return this.setState({ result });
        if (result) notify(result);
        this.close();
    }

    private form(values: T): JSX.Element {
        const { action, fields, isReady } = this.props;
        const set = (changed: Partial<T>) => this.state.values && this.setState({ values: { ...this.state.values, ...changed } });
        const text: Inputs<T>["text"] = (name, label, hint, more) => (
            <Field label={label} hint={hint}>
                <input autocomplete="off" {...more} value={String(values[name])} onInput={(event) => set({ [name]: value(event) } as Partial<T>)} />
            </Field>
        );
        return (
            <Form class="settings-form" action={action} isReady={isReady?.(values)} run={() => this.submit(values)} cancel={this.close}>
                {fields({ values, set, text })}
            </Form>
        );
    }

    render(): JSX.Element {
        const { label, title, initial } = this.props;
        const { values, result } = this.state;
        const done = <div>{result}<footer><button type="button" class="primary" onClick={this.close}>Done</button></footer></div>;
        return (
            <span>
                <button type="button" class={this.props.class} title={title} onClick={() => this.setState({ ...CLOSED, values: initial })}>{label}</button>
                {result ? <Dialog key="result" title={title} close={this.close}>{done}</Dialog> : null}
                {values && !result ? <Dialog key="form" title={title} close={this.close}>{this.form(values)}</Dialog> : null}
            </span>
        );
    }
}
