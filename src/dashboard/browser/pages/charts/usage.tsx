/** Charts of CPU, memory, network and restarts. */
import type { JSX } from 'preact';

export type UsageScope =
  | { readonly kind: 'cluster' }
  | { readonly kind: 'node' | 'service' | 'task'; readonly id: string }
  | { readonly kind: 'stack'; readonly name: string };

export function UsageCharts(_props: { readonly scope: UsageScope }): JSX.Element | null {
  return null;
}
