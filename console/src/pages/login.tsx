/** Login with a password or at the identity provider: as a page, or in front of the page whose login has expired. */

import { h } from "preact";
import { get, logIn } from "../api/client";
import { health } from "../api/nodes";
import { problemFrom } from "../api/problem";
import type { LoginMethods } from "../api/schema";
import { ssoProgress, startSso } from "../api/sso";
import { isSsoUser } from "../lib/sso";
import { Following } from "../ui/frame/following";
import { Logo } from "../ui/frame/logo";
import { isQuickStart } from "../ui/overview/quick_start";
import { Field, value } from "../ui/parts";

interface State {
    user: string;
    password: string;
    problem: string;
    isSending: boolean;
    /** `null` until a node has responded. A password works without it. */
    methods: LoginMethods | null;
}

/** `user`: name of the user whose login has expired. */
export class LoginForm extends Following<{ user?: string }, State> {
    private readonly hadSso = isSsoUser(this.props.user ?? "");
    state: State = { user: this.hadSso ? "" : this.props.user ?? "", password: "", problem: "", isSending: false, methods: null };

    protected readonly sources = [health, ssoProgress];
    private readonly aborter = new AbortController();
    private user: HTMLInputElement | undefined;

    /** A dialog moves the focus by itself. */
    componentDidMount(): void {
        super.componentDidMount();
        if (!this.props.user) this.user?.focus();
        // If this fails, the form still offers the login with a password.
        get("GET /v1/login", { signal: this.aborter.signal }).then((methods) => this.setState({ methods }), () => undefined);
    }

    componentWillUnmount(): void {
        super.componentWillUnmount();
        this.aborter.abort();
    }

    private async send(event: Event): Promise<void> {
        event.preventDefault();
        this.setState({ isSending: true, problem: "" });
        try {
            await logIn(this.state.user, this.state.password);
        } catch (error) {
            const { detail, status } = problemFrom(error);
            const isRestricted = status === 401 && this.state.methods?.password_is_restricted;
            this.setState({ isSending: false, password: "", problem: isRestricted ? "The password is wrong, or this user is not an emergency user." : detail });
        }
    }

    private singleSignOn(isImpossible: boolean): JSX.Element {
        const { isBusy, problem } = ssoProgress.value;
        const { sso, password_is_restricted: isRestricted } = this.state.methods ?? {};
        const isInDialog = Boolean(this.props.user);
        return (
            <div>
                {problem ? <p class="notice bad" role="alert">{problem}</p> : null}
                {sso
                    ? <div class="sso">
                        <button type="button" class="primary" disabled={isBusy || isImpossible} onClick={() => void startSso(isInDialog)}>{isBusy ? "Logging in…" : `Log in with ${sso.name}`}</button>
                        {isInDialog ? <p class="quiet">This opens a new tab, so you will not lose your work here.</p> : null}
                        <p class="divider">{isRestricted ? "or as an emergency user" : "or with a password"}</p>
                    </div>
                    : null}
            </div>
        );
    }

    render(): JSX.Element {
        const { user, password, problem, isSending, methods } = this.state;
        const isImpossible = health.value.state === "no quorum";
        return (
            <form class="login" onSubmit={(event) => void this.send(event)}>
                {this.singleSignOn(isImpossible)}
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
                        autofocus={Boolean(this.props.user) && !this.hadSso}
                        value={password}
                        onInput={(event) => this.setState({ password: value(event) })}
                    />
                </Field>
                {problem ? <p class="notice bad" role="alert">{problem}</p> : null}
                <button type="submit" class={methods?.sso ? "" : "primary"} disabled={isSending || isImpossible}>{isImpossible ? "Waiting for quorum" : isSending ? "Logging in…" : "Log in"}</button>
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
                {isQuickStart()
                    ? <p class="quiet">Log in as <code>wazuh</code>, with the password in <code>~/muster-state/secrets/password</code>.</p>
                    : <p class="quiet">Use your API username and password.</p>}
            </div>
        </main>
    );
}
