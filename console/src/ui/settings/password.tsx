/** Fields and the form for a new password. */

import { h } from "preact";
import { setPassword } from "../../api/security";
import { passwordLacks } from "../../lib/settings/inputs";
import { FormButton, type Inputs } from "./form";

interface Passwords {
    password: string;
    repeated: string;
}

export const NO_PASSWORD: Passwords = { password: "", repeated: "" };

export function isPasswordReady({ password, repeated }: Passwords): boolean {
    return passwordLacks(password).length === 0 && password === repeated;
}

export function passwordFields({ values, text }: Pick<Inputs<Passwords>, "values" | "text">, autofocus = false): JSX.Element[] {
    const lacks = passwordLacks(values.password);
    const field = { type: "password", autocomplete: "new-password" };
    return [
        text("password", "New password", lacks.length > 0 ? `It needs ${lacks.join(", ")}.` : "It meets the rules.", { ...field, autofocus }),
        text("repeated", "Repeat the password", values.repeated && values.repeated !== values.password ? "The passwords differ." : "", field),
    ];
}

export function PasswordButton({ id, name, isOwn, label }: { id: number; name: string; isOwn: boolean; label: string }): JSX.Element {
    const effect = isOwn ? "All your logins end, also this one." : `All logins and API keys of ${name} end.`;
    return (
        <FormButton<Passwords>
            label={label}
            title={`New password for ${name}`}
            action="Set the password"
            initial={NO_PASSWORD}
            fields={(inputs) => <div>{passwordFields(inputs, true)}<p class="why">{effect} Programs that log in as {name} need the new password.</p></div>}
            isReady={isPasswordReady}
            run={({ password }) => setPassword(id, password).then(() => `${name} has a new password.`)}
        />
    );
}
