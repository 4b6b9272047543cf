import { h } from "preact";
import type { TypedPlan } from "../../lib/groups/staging";
import { Field, value } from "../parts";

const FIELDS: [name: keyof TypedPlan, label: string, hint: string][] = [
    ["canary", "Canary agents", "Number of canaries per platform, and per changed os, name or profile block. If a canary fails, the change is rolled back."],
    ["maxInFlight", "Max in flight", "How many agents get the change at a time."],
    ["soak", "Soak time", "How long each agent must stay healthy with the new files, such as 5m."],
    ["stopAfter", "Failure threshold", "Roll back after this many failures, such as 10 or 5%."],
];

/** The fields for the plan of a staged change. */
export function PlanFields({ plan, set }: { plan: TypedPlan; set: (changed: Partial<TypedPlan>) => void }): JSX.Element {
    return (
        <div class="fields">
            {FIELDS.map(([name, label, hint]) => (
                <Field key={name} label={label} hint={hint}><input autocomplete="off" value={plan[name]} onInput={(event) => set({ [name]: value(event) })} /></Field>
            ))}
        </div>
    );
}
