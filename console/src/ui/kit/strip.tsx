import { h } from "preact";
import { local } from "../../lib/time";
import { Time, type Tone } from "../parts";

/** Times are in milliseconds. */
export interface Period {
    start: number;
    end: number;
    tone: Tone;
    /** Name of a colour in `theme.css` that replaces the tone's colour. */
    colour?: string;
    text: string;
}

/** Periods on a time axis that ends now. Later periods cover earlier ones, and even the shortest is visible. */
export function Strip({ periods, start, end, label }: { periods: Period[]; start: number; end: number; label: string }): JSX.Element {
    const percent = (time: number) => (100 * Math.max(0, time - start)) / Math.max(1, end - start);
    const part = (period: Period) => {
        const [left, width] = [percent(period.start), percent(period.end) - percent(period.start)];
        const style = { left: `min(${left}%, 100% - 4px)`, width: `${width}%`, background: `var(--${period.colour ?? period.tone})` };
        return <span class={period.tone} style={style} title={`${local(new Date(period.start).toISOString())}: ${period.text}`} />;
    };
    return (
        <div class="strip">
            <div role="img" aria-label={label}>{periods.map(part)}</div>
            <p class="quiet"><Time at={new Date(start).toISOString()} /><span>now</span></p>
        </div>
    );
}
