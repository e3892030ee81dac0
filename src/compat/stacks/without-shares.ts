/** Specs as they are on a cluster that cannot share namespaces between services. */
import { predefinedNetwork } from '../../model/network/predefined-networks.ts';
import { STACK_LABEL } from '../../model/objects.ts';
import { networkOwner, networkProvider, type Share } from '../../model/placement/sharing.ts';
import type { ServiceSpec } from '../../model/spec.ts';

export function withoutShare(spec: ServiceSpec, kind: Share['kind']): ServiceSpec {
  const { shares = [], ...task } = spec.task;
  const kept = shares.filter((share) => share.kind !== kind);
  return { ...spec, task: kept.length === 0 ? task : { ...task, shares: kept } };
}

function shortName({ name, labels }: ServiceSpec): string {
  return name.slice((labels[STACK_LABEL] ?? '').length + 1);
}

/** A sharer joins the networks of its provider with an address of its own, and takes its names back. */
export function withoutSharedNetwork(
  spec: ServiceSpec,
  stack: ReadonlyMap<string, ServiceSpec>,
): ServiceSpec {
  if (networkProvider(spec.task) !== undefined) {
    const networks = networkOwner(spec, stack).task.networks.map(({ target }) => ({
      target,
      aliases: predefinedNetwork(target) === null ? [shortName(spec)] : [],
    }));
    return withoutShare({ ...spec, task: { ...spec.task, networks } }, 'network');
  }
  const prefix = `${spec.labels[STACK_LABEL]}_`;
  const isSharer = (name: string): boolean => {
    const other = stack.get(name) ?? stack.get(prefix + name);
    return other !== undefined && other.name !== spec.name && networkOwner(other, stack).name === spec.name;
  };
  const networks = spec.task.networks.map((network) => ({
    ...network,
    aliases: network.aliases.filter((alias) => !isSharer(alias)),
  }));
  return { ...spec, task: { ...spec.task, networks } };
}
