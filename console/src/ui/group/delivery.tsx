/** The part of a question in which the user describes a change of group files, and chooses how it goes out. */

import { Component, h } from "preact";
import type { EditableFile } from "../../api/editable_file";
import { reachOfGroup } from "../../api/group_files";
import { createVersion, type Delivery, type NewVersion, readRolledBack, readStaging, type Staging } from "../../api/groups/versions";
import { problemFrom } from "../../api/problem";
import { Observable } from "../../lib/emitter";
import { parsePlan, type Plan, type TypedPlan, typedPlan } from "../../lib/groups/staging";
import { typedNumber } from "../../lib/numbers";
import { link } from "../../lib/route";
import type { SaveStep } from "../editor/file_editor";
import { Live } from "../live";
import { Field, value, Checkbox } from "../parts";
import { WindowOverride } from "../rollout/windows";
import { Affected, Canaries } from "./affected";
import { PlanFields } from "./plan_fields";

interface Choice extends TypedPlan {
    message: string;
    isStaged: boolean;
    overridesWindows: boolean;
}

/** Previews the change. With a plan, the preview names the canaries. */
type DryRun = (plan?: Plan) => Promise<NewVersion>;

export interface DeliveryForm {
    fields: JSX.Element;
    /** Text of the submit button. It says whether the change is staged. */
    action: Observable<string>;
    /** Returns what the user has entered. `undefined` if this is nothing, so that the change works in clusters of any version. */
    chosen: () => Delivery | undefined;
}

/** Returns `null` if a dry run fails for another cause than a conflict. The change itself then reports the cause. */
function unlessBlocked(error: unknown): null {
    if (problemFrom(error).status === 409) throw error;
    return null;
}

/**
 * Fails while another staged change of the group blocks this one. Staging is preselected after a rollback, and with `isFix`:
 * the user is correcting a rolled-back version, which need not be the newest.
 */
export async function deliveryForm(group: string, verb: string, dryRun: DryRun, isFix = false): Promise<DeliveryForm> {
    const [setting, reach, preview, failed] = await Promise.all([readStaging(group), reachOfGroup(group), dryRun().catch(unlessBlocked), readRolledBack(group)]);
    const label = (isStaged: boolean) => (isStaged ? "Start staged rollout" : `${verb} and apply to all members`);
    if (!setting) return { fields: <p class="why">{reach}</p>, action: new Observable(label(false)), chosen: () => undefined };
    // A change that supersedes a staged version is staged too.
    const required = setting.required || Boolean(preview?.staged);
    const staging = { ...setting, required, rollout: (required ? preview : failed)?.rollout ?? setting.rollout };
    const choice: Choice = { ...typedPlan(staging.rollout), message: "", isStaged: required || isFix || Boolean(failed), overridesWindows: false };
    const action = new Observable(label(choice.isStaged));
    const chosen = () => {
        const message = choice.message.trim() || undefined;
        if (choice.isStaged) return { message, rollout: parsePlan(choice), override_windows: choice.overridesWindows };
        return message ? { message } : undefined;
    };
    const fields = (
        <div>
            {staging.command && preview?.changed ? <p class="why">This supersedes an earlier staged change (command {staging.command}), which is waiting for offline members.</p> : null}
            <Affected label="Receiving updated files" list={preview?.recipients} />
            {failed && !required ? <p class="why">Version {failed.version} was rolled back, so this change is staged by default.</p> : null}
            <Fields staging={staging} reach={reach} choice={choice} dryRun={dryRun} changed={() => action.set(label(choice.isStaged))} />
        </div>
    );
    return { fields, action, chosen };
}

/** Opens the page of the rollout, if the change is staged. Returns a sentence about the result. */
export function follow({ group, staged, version, command }: NewVersion, done: string): string {
    if (command) location.hash = link(["commands", String(command)]);
    return staged ? `Version ${version} of group ${group} is staged.` : done;
}

/** Lets the editor save a file of a group as a version with a message, or as a staged change. */
export async function saveStep(group: string, file: EditableFile, content: Uint8Array, isFix: boolean): Promise<SaveStep> {
    const { fields, action, chosen } = await deliveryForm(group, "Save", (plan) => createVersion(group, file.path, content, null, plan), isFix);
    const write: EditableFile["write"] = async (bytes, isNew) => {
        const delivery = chosen();
        if (!delivery) return file.write(bytes, isNew);
        const result = await createVersion(group, file.path, bytes, delivery);
        return { message: follow(result, `${file.name} saved.`), warnings: result.warnings };
    };
    return { fields, action, write };
}

/** It changes `choice` in place, where the question reads it. */
class Fields extends Component<{ staging: Staging; reach: string; choice: Choice; dryRun: DryRun; changed: () => void }, object> {
    render(): JSX.Element {
        const { staging, reach, choice, dryRun } = this.props;
        const set = (changed: Partial<Choice>) => {
            Object.assign(choice, changed);
            this.props.changed();
            this.forceUpdate();
        };
        const preview = async () => dryRun({ canary: typedNumber(choice.canary) });
        const staged = "The change goes to the canaries first, then to the other agents, a few at a time. If agents reject the files or go offline, the change is rolled back automatically.";
        return (
            <div class="delivery">
                <Field label="Reason for the change" hint="Shown in the group's history.">
                    <input autocomplete="off" value={choice.message} onInput={(event) => set({ message: value(event) })} />
                </Field>
                <Checkbox label={`Roll out in stages${staging.required ? " (required for this group)" : ""}`} isOn={choice.isStaged} isFixed={staging.required} set={(on) => set({ isStaged: on })} />
                <p class={choice.isStaged ? "preview" : "why"}>{choice.isStaged ? staged : reach}</p>
                {choice.isStaged
                    ? <div>
                        <Live id={choice.canary} kinds={[]} load={preview} render={({ canaries }: NewVersion) => <Canaries kinds={canaries} />} />
                        <PlanFields plan={choice} set={set} />
                        <WindowOverride isOn={choice.overridesWindows} set={(overridesWindows) => set({ overridesWindows })} />
                    </div>
                    : null}
            </div>
        );
    }
}
