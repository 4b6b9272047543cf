/** Fields and the form for a new password. */

import { h } from "preact";
import { change } from "../../api/client";
import { setPassword } from "../../api/security";
import { endInAllTabs } from "../../api/session";
import { passwordLacks } from "../../lib/settings/inputs";
import { Checkbox } from "../parts";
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

export function PasswordButton({ id, name }: { id: number; name: string }): JSX.Element {
    return (
        <FormButton<Passwords>
            label="Password"
            title={`New password for ${name}`}
            action="Set the password"
            initial={NO_PASSWORD}
            fields={(inputs) => <div>{passwordFields(inputs, true)}<p class="why">{name} will be logged out, and their API keys revoked. Programs that log in as {name} need the new password.</p></div>}
            isReady={isPasswordReady}
            run={({ password }) => setPassword(id, password).then(() => `Password changed for ${name}.`)}
        />
    );
}

export function OwnPasswordButton({ label }: { label: string }): JSX.Element {
    const initial = { ...NO_PASSWORD, current: "", revokesKeys: true };
    const run = async ({ current, password, revokesKeys }: typeof initial) => {
        await change("PUT /v1/password", { json: { current_password: current, new_password: password, keep_api_keys: !revokesKeys } });
        endInAllTabs();
        return "Password changed. Log in again.";
    };
    const fields = (inputs: Inputs<typeof initial>) => (
        <div>
            {inputs.text("current", "Current password", "", { type: "password", autocomplete: "current-password", autofocus: true })}
            {passwordFields(inputs)}
            <Checkbox label="Revoke my API keys. Scripts that use them will stop working." isOn={inputs.values.revokesKeys} set={(revokesKeys) => inputs.set({ revokesKeys })} />
            <p class="why">Revoke them if someone else may know your password. You will be logged out everywhere.</p>
        </div>
    );
    return <FormButton label={label} title="Change your password" action="Change the password" initial={initial} fields={fields} isReady={isPasswordReady} run={run} />;
}
