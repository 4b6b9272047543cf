/** Short messages about what happened, with an action that takes it back if there is one. */

import cross from "bootstrap-icons/x-lg.svg";
import { h } from "preact";
import { reason } from "../api/problem";
import { Observable } from "../lib/emitter";
import { Following } from "./frame/following";
import { Icon } from "./kit/icon";

interface Notice {
    id: number;
    text: string;
    isBad: boolean;
    undo?: (() => Promise<void>) | undefined;
}

const notices = new Observable<Notice[]>([]);
let lastId = 0;

/** Time for which a message stays. Failures and messages with an action stay longer. */
const SHOWN = 8_000;
const SHOWN_LONG = 30_000;

export function notify(text: string, undo?: () => Promise<void>): void {
    add({ text, isBad: false, undo });
}

export function notifyFailure(error: unknown): void {
    add({ text: reason(error), isBad: true });
}

function add(notice: Omit<Notice, "id">): void {
    const id = ++lastId;
    notices.set([...notices.value, { ...notice, id }].slice(-4));
    setTimeout(() => remove(id), notice.undo || notice.isBad ? SHOWN_LONG : SHOWN);
}

function remove(id: number): void {
    notices.set(notices.value.filter((notice) => notice.id !== id));
}

async function takeBack(notice: Notice): Promise<void> {
    remove(notice.id);
    try {
        await notice.undo?.();
    } catch (error) {
        add({ text: `Undo failed: ${reason(error)}`, isBad: true, undo: notice.undo });
    }
}

export class Notices extends Following<object, object> {
    protected readonly sources = [notices];

    render(): JSX.Element {
        return (
            <div class="notices" role="status" aria-live="polite">
                {notices.value.map((notice) => (
                    <div key={String(notice.id)} class={notice.isBad ? "notice bad" : "notice"}>
                        <span>{notice.text}</span>
                        {notice.undo ? <button type="button" onClick={() => void takeBack(notice)}>Undo</button> : null}
                        <button type="button" class="plain" aria-label="Close message" onClick={() => remove(notice.id)}><Icon svg={cross} /></button>
                    </div>
                ))}
            </div>
        );
    }
}
