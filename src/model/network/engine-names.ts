/** What the network plan and the container runtime both know about the names of networks on the engine. */

/** Begins the name of the ingress network. It sorts first: engines take the default route from there. */
export const INGRESS_ENGINE_PREFIX = '0sw-';

/** On every engine network that swarmd creates: the network's id in the cluster. */
export const NETWORK_LABEL = 'swarmd.network';

/** The cluster's name and the start of its id in a result of `engineNetworkName`; null for another form. */
export function parseEngineName(engineName: string): { readonly name: string; readonly id: string } | null {
  const [, name, id] = /^0?sw-(.+)-([0-9a-z]{8})$/.exec(engineName) ?? [];
  return name === undefined || id === undefined ? null : { name, id };
}
