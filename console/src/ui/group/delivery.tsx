/** The part of a question in which the user describes a change of group files, and chooses how it goes out. */

import { Component, h } from "preact";
import type { EditableFile } from "../../api/editable_file";
import { reachOfGroup } from "../../api/group_files";
import { createVersion, type Delivery, type NewVersion, readStaging, type Staging } from "../../api/groups/versions";
import { Problem } from "../../api/problem";
import { parsePlan, type TypedPlan, typedPlan } from "../../lib/groups/staging";
import { link } from "../../lib/route";
import type { SaveStep } from "../editor/file_editor";
import { checked, Field, value } from "../parts";
import { WindowOverride } from "../rollout/windows";
import { PlanFields } from "./plan_fields";

interface Choice extends TypedPlan {
    message: string;
    isStaged: boolean;
    overridesWindows: boolean;
}

export interface DeliveryForm {
    fields: JSX.Element;
    /** Returns what the user has entered. `undefined` if this is nothing, so that the change works in clusters of any version. */
    chosen: () => Delivery | undefined;
}

/** Fails while another change of the group is staged: the cluster would refuse the new one. */
export async function deliveryForm(group: string): Promise<DeliveryForm> {
    const [staging, reach] = await Promise.all([readStaging(group), reachOfGroup(group)]);
    if (!staging) return { fields: <p class="why">{reach}</p>, chosen: () => undefined };
    if (staging.command) throw new Problem(`Command ${staging.command} stages another change of group ${group}. Wait for its end, or cancel it.`, 409);
    const choice: Choice = { ...typedPlan(staging.rollout), message: "", isStaged: staging.required, overridesWindows: false };
    const chosen = () => {
        const message = choice.message.trim() || undefined;
        if (choice.isStaged) return { message, rollout: parsePlan(choice), override_windows: choice.overridesWindows };
        return message ? { message } : undefined;
    };
    return { fields: <Fields staging={staging} reach={reach} choice={choice} />, chosen };
}

/** Opens the page of the rollout, if the change is staged. Returns a sentence about the result. */
export function follow({ group, staged, version, command }: NewVersion, done: string): string {
    if (command) location.hash = link(["commands", String(command)]);
    return staged ? `Version ${version} of group ${group} is staged.` : done;
}

/** Lets the editor save a file of a group as a version with a message, or as a staged change. */
export async function saveStep(group: string, file: EditableFile): Promise<SaveStep> {
    const { fields, chosen } = await deliveryForm(group);
    const write: EditableFile["write"] = async (bytes, isNew) => {
        const delivery = chosen();
        if (!delivery) return file.write(bytes, isNew);
        const result = await createVersion(group, file.path, bytes, delivery);
        return { message: follow(result, `${file.name} saved.`), warnings: result.warnings };
    };
    return { fields, write };
}

/** It changes `choice` in place, where the question reads it. */
class Fields extends Component<{ staging: Staging; reach: string; choice: Choice }, object> {
    render(): JSX.Element {
        const { staging, reach, choice } = this.props;
        const set = (changed: Partial<Choice>) => {
            Object.assign(choice, changed);
            this.forceUpdate();
        };
        const staged = "Canaries get the change first, then waves. The others keep the current files. If agents reject it or disappear, all get the current files back.";
        return (
            <div class="delivery">
                <Field label="Message" hint="Why you change this. The history of the group shows it.">
                    <input autocomplete="off" value={choice.message} onInput={(event) => set({ message: value(event) })} />
                </Field>
                <label class="check-line">
                    <input type="checkbox" checked={choice.isStaged} disabled={staging.required} onChange={(event) => set({ isStaged: checked(event) })} />
                    {" "}Roll out in stages{staging.required ? ": this group requires it" : ""}
                </label>
                <p class={choice.isStaged ? "preview" : "why"}>{choice.isStaged ? staged : reach}</p>
                {choice.isStaged
                    ? <div><PlanFields plan={choice} set={set} /><WindowOverride isOn={choice.overridesWindows} set={(overridesWindows) => set({ overridesWindows })} /></div>
                    : null}
            </div>
        );
    }
}
