/** The merged logs of some services or tasks. */
import type { JSX } from 'preact';

export interface LogSource {
  /** The id of a service or a task. */
  readonly ref: string;
  readonly name: string;
}

export function LogView(_props: { readonly sources: readonly LogSource[] }): JSX.Element | null {
  return null;
}
