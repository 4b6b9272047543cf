import { Component } from "preact";

interface Source {
    follow(listener: () => void): () => void;
}

/** A component that is rendered again when one of its sources has a new value. */
export abstract class Following<Props, State> extends Component<Props, State> {
    protected abstract readonly sources: Source[];
    private ends: (() => void)[] = [];

    componentDidMount(): void {
        this.ends = this.sources.map((source) => source.follow(() => this.forceUpdate()));
    }

    componentWillUnmount(): void {
        for (const end of this.ends) end();
    }
}
