import { h } from "preact";
import type { ConfigurationFinding } from "../../api/schema";
import { plural } from "../../lib/time";

const SHOWN = 20;

/** Returns a message that belongs to no line, and does not prevent saving. */
export function remark(message: string): ConfigurationFinding {
    return { line: 0, message, effect: "", is_fatal: false };
}

/** Errors and warnings of a file. `select` moves to a line. */
export function Findings({ findings, select }: { findings: ConfigurationFinding[]; select?: (line: number) => void }): JSX.Element {
    const place = (line: number) => (select ? <button type="button" class="plain" onClick={() => select(line)}>Line {line}</button> : `Line ${line}:`);
    return (
        <div>
            {findings.slice(0, SHOWN).map((finding) => (
                <p class={finding.is_fatal ? "finding bad" : "finding warn"}>
                    {finding.line > 0 ? place(finding.line) : null}
                    {" "}{finding.option ? <code>{finding.option}</code> : null} {finding.message}
                    {finding.effect ? <span class="quiet"> ({finding.effect})</span> : null}
                </p>
            ))}
            {findings.length > SHOWN ? <p class="quiet">{plural(findings.length - SHOWN, "more finding")}.</p> : null}
        </div>
    );
}
