/** Login with an account of the API: as a page, or in front of the page whose login has expired. */

import { h } from "preact";
import { logIn } from "../api/client";
import { health } from "../api/nodes";
import { reason } from "../api/problem";
import { Following } from "../ui/frame/following";
import { Logo } from "../ui/frame/logo";
import { Field, value } from "../ui/parts";

interface State {
    user: string;
    password: string;
    problem: string;
    isSending: boolean;
}

/** `user`: name of the user whose login has expired. */
export class LoginForm extends Following<{ user?: string }, State> {
    state: State = { user: this.props.user ?? "", password: "", problem: "", isSending: false };

    protected readonly sources = [health];
    private user: HTMLInputElement | undefined;

    /** A dialog moves the focus by itself. */
    componentDidMount(): void {
        super.componentDidMount();
        if (!this.props.user) this.user?.focus();
    }

    private async send(event: Event): Promise<void> {
        event.preventDefault();
        this.setState({ isSending: true, problem: "" });
        try {
            await logIn(this.state.user, this.state.password);
        } catch (error) {
            this.setState({ isSending: false, password: "", problem: reason(error) });
        }
    }

    render(): JSX.Element {
        const { user, password, problem, isSending } = this.state;
        const isImpossible = health.value.state === "no majority";
        return (
            <form class="login" onSubmit={(event) => void this.send(event)}>
                <Field label="User">
                    <input
                        name="username"
                        autocomplete="username"
                        required
                        ref={(element) => (this.user = element as HTMLInputElement | undefined)}
                        value={user}
                        onInput={(event) => this.setState({ user: value(event) })}
                    />
                </Field>
                <Field label="Password">
                    <input
                        name="password"
                        type="password"
                        autocomplete="current-password"
                        required
                        autofocus={Boolean(this.props.user)}
                        value={password}
                        onInput={(event) => this.setState({ password: value(event) })}
                    />
                </Field>
                {problem ? <p class="notice bad" role="alert">{problem}</p> : null}
                <button type="submit" class="primary" disabled={isSending || isImpossible}>{isImpossible ? "Waiting for the majority" : isSending ? "Logging in…" : "Log in"}</button>
            </form>
        );
    }
}

export function LoginPage(): JSX.Element {
    return (
        <main class="entrance" id="main">
            <div>
                <Logo />
                <h1>Log in to your cluster</h1>
                <LoginForm />
                <p class="quiet">Use the same user and password as for the API.</p>
            </div>
        </main>
    );
}
