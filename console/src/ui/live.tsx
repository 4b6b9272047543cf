/** Data of the API that stays current while it is on the page. */

import { Component, h } from "preact";
import { requests } from "../api/client";
import { health } from "../api/nodes";
import { Problem, problemFrom, WITHOUT_QUORUM } from "../api/problem";
import { follow, Kind } from "../api/watch";
import { Observable } from "../lib/emitter";
import { refreshDelay, retryDelay } from "../lib/pace";
import { Following } from "./frame/following";

interface Props<T> {
    /** Names what `load` reads. A new id loads at once and keeps the old data on the page until then. */
    id: string;
    /** Changes after which the data is read again. */
    kinds: Kind[];
    /** Text that an event must contain to count, such as the id of an agent in quotes. */
    about?: string;
    load: (signal: AbortSignal) => Promise<T>;
    /** `hasFailed`: the last refresh has failed, so the data may be out of date. */
    render: (data: T, hasFailed: boolean) => JSX.Element | null;
    /** Also reads the data again after this time in milliseconds, for values without events. */
    every?: number;
    /** Stands above a failure in place of the data. A page whose heading is part of the data needs it. */
    header?: JSX.Element;
}

interface State<T> {
    data: T | null;
    /** Id for which the data was read. */
    shown: string;
    problem: Problem | null;
    isLoading: boolean;
}

const reloads = new Observable(0);

/** Reads all data on the page again, after a change for which the cluster sends no event. */
export function reload(): void {
    reloads.set(reloads.value + 1);
}

export class Live<T> extends Component<Props<T>, State<T>> {
    state: State<T> = { data: null, shown: "", problem: null, isLoading: true };
    private aborter = new AbortController();
    private timer: number | undefined;
    private due = 0;
    private lastRefresh = 0;
    private failures = 0;
    private isDirty = false;
    private isBusy = false;
    private ends: (() => void)[] = [];

    componentDidMount(): void {
        let { state } = health.value;
        this.ends = [
            // An outage begins or ends.
            health.follow((now) => {
                if (now.state !== state && state !== "unknown") this.scheduleRefresh();
                state = now.state;
            }),
            reloads.follow(() => void this.load()),
            follow(this.props.kinds, (events) => {
                const { about = "" } = this.props;
                if (!events || events.some((event) => event.data.includes(about))) this.scheduleRefresh();
            }),
        ];
        const { every } = this.props;
        if (every) {
            const interval = window.setInterval(() => document.hidden || this.scheduleRefresh(), every);
            this.ends.push(() => window.clearInterval(interval));
        }
        void this.load();
    }

    componentDidUpdate(previous: Props<T>): void {
        if (previous.id !== this.props.id) void this.load();
    }

    componentWillUnmount(): void {
        this.ends.forEach((end) => end());
        window.clearTimeout(this.timer);
        this.aborter.abort();
    }

    private scheduleRefresh(): void {
        this.isDirty = true;
        if (this.isBusy) return;
        const now = Date.now();
        this.loadAfter(refreshDelay(now, this.lastRefresh, requests.inLastMinute(now)));
    }

    /** Reads the data again after this time, unless an earlier time is planned. */
    private loadAfter(delay: number): void {
        const due = Date.now() + delay;
        if (this.timer !== undefined && this.due <= due) return;
        window.clearTimeout(this.timer);
        this.due = due;
        this.timer = window.setTimeout(() => void this.load(), delay);
    }

    private async load(): Promise<void> {
        this.aborter.abort();
        window.clearTimeout(this.timer);
        this.timer = undefined;
        const aborter = new AbortController();
        this.aborter = aborter;
        this.isBusy = true;
        this.isDirty = false;
        this.lastRefresh = Date.now();
        this.setState({ isLoading: true });
        const { id } = this.props;
        try {
            const data = await this.props.load(aborter.signal);
            if (aborter.signal.aborted) return;
            this.failures = 0;
            this.setState({ data, shown: id, problem: null, isLoading: false });
        } catch (error) {
            if (aborter.signal.aborted) return;
            const problem = problemFrom(error);
            this.setState({ problem, isLoading: false });
            if (problem.isTemporary) this.loadAfter(retryDelay(this.failures));
            this.failures += 1;
        }
        this.isBusy = false;
        if (this.isDirty) this.scheduleRefresh();
    }

    /** The old data stays on the page when a refresh fails, with dialogs and everything that the user typed. */
    render(): JSX.Element {
        const { data, shown, problem, isLoading } = this.state;
        const retry = () => void this.load();
        if (data === null || (problem && shown !== this.props.id)) {
            return problem ? <div>{this.props.header ?? null}<Failure problem={problem} retry={retry} /></div> : <p class="quiet loading" role="status">Loading…</p>;
        }
        return (
            <div class="live" aria-busy={isLoading ? "true" : "false"}>
                <div>{problem ? <Failure problem={problem} retry={retry} hasData /> : null}</div>
                <div>{this.props.render(data, problem !== null)}</div>
            </div>
        );
    }
}

/** A dialog can stay open for longer than the outage that it reports. */
class Detail extends Following<{ problem: Problem }, object> {
    protected readonly sources = [health];

    render(): JSX.Element {
        const { type, detail } = this.props.problem;
        return <p>{type === WITHOUT_QUORUM && health.value.state === "ready" ? "Nothing was changed. The cluster is available again, so you can retry." : detail}</p>;
    }
}

/** `hasData`: whether data of before the problem is below it. */
export function Failure(props: { problem: Problem; retry?: () => void; hasData?: boolean }): JSX.Element {
    const { problem, retry, hasData } = props;
    if (problem.isDenied) return <p class="quiet">You do not have access to this. {problem.detail}</p>;
    return (
        <div class="notice bad" role="alert">
            <div>
                <Detail problem={problem} />
                {problem.remediation ? <p class="quiet">{problem.remediation}</p> : null}
                {hasData ? <p class="quiet">The data below may be out of date.{problem.isTemporary ? " Retrying automatically." : ""}</p> : null}
            </div>
            {retry ? <button type="button" onClick={retry}>Try again</button> : null}
        </div>
    );
}
