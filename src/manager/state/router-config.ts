/** Reads the router's settings from the cluster's spec. */
import type { RouterConfig } from '../../model/routes/settings.ts';
import type { StateView } from './view.ts';

export function routerConfigOf(view: StateView): RouterConfig {
  const [cluster] = view.all('cluster');
  return cluster?.spec.router ?? {};
}
