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
        text("password", "New password", lacks.length > 0 ? `Still needed: ${lacks.join(", ")}.` : "Meets the requirements.", { ...field, autofocus }),
        text("repeated", "Confirm password", values.repeated && values.repeated !== values.password ? "The passwords do not match." : "", field),
    ];
}

export function PasswordButton({ id, name, isOwn, label }: { id: number; name: string; isOwn: boolean; label: string }): JSX.Element {
    const effect = isOwn ? "You will be logged out everywhere." : `${name} will be logged out, and their API keys revoked.`;
    return (
        <FormButton<Passwords>
            label={label}
            title={`New password for ${name}`}
            action="Set the password"
            initial={NO_PASSWORD}
            fields={(inputs) => <div>{passwordFields(inputs, true)}<p class="why">{effect} Programs that log in as {name} need the new password.</p></div>}
            isReady={isPasswordReady}
            run={({ password }) => setPassword(id, password).then(() => `Password changed for ${name}.`)}
        />
    );
}
