/** Which services Traefik routes to, and what is said of their labels that belong to no router. */
import {
  grouped,
  isFalse,
  isTrue,
  type Label,
  type Labelled,
  type Remark,
  sectionsOf,
  warning,
} from './labels.ts';
import type { MappingNode } from '../yaml/tree.ts';
import type { Proxy } from './proxy.ts';
import { asVersion2, isOfVersion1 } from './version1.ts';

/** They tell Traefik which containers are its own, and how to reach them. */
const FOR_PROVIDER =
  /^(?:enable|tags|constraint-label|(?:docker|swarm)\.(?:network|lbswarm|allownonrunning))$/;
const ROUTERS = ['http.routers', 'tcp.routers', 'udp.routers'] as const;

export function readLabelled(
  owner: string,
  node: MappingNode,
  labels: readonly Label[],
  remarks: Remark[],
): Labelled {
  const [old, others] = [labels.filter(isOfVersion1), labels.filter((label) => !isOfVersion1(label))];
  const current = grouped(owner, node, others);
  if (old[0] === undefined) return current;
  if (sectionsOf(current, 'http.routers').length === 0)
    return grouped(owner, node, [...asVersion2(old), ...others]);
  remarks.push(
    warning(
      old[0],
      'the labels of Traefik 1 are ignored, as the service has routers of a later version; remove the old labels',
    ),
  );
  return current;
}

export function isExposed(service: Labelled, proxies: readonly Proxy[], remarks: Remark[]): boolean {
  const enable = service.others.get('enable')?.value;
  if (isFalse(enable)) return false;
  const hasRouters = ROUTERS.some((kind) => sectionsOf(service, kind).length > 0);
  const reasons = proxies.map((proxy) => exclusion(service, proxy));
  const reason =
    enable !== undefined && !isTrue(enable)
      ? 'traefik.enable is neither true nor false'
      : reasons.includes(undefined)
        ? undefined
        : reasons[0];
  if (reason !== undefined) {
    if (hasRouters) remarks.push(warning(service, `its routers get no routes, as ${reason}`));
    return false;
  }
  const isDefining =
    service.sections.has('http.middlewares') || proxies.some(({ owner }) => owner === service.owner);
  if (!hasRouters && isTrue(enable) && !isDefining && !service.sections.has('http.services'))
    remarks.push(
      warning(
        service,
        "it has no router, and Traefik's default rule is not applied; give it a rule, or x-routes",
      ),
    );
  const selecting = proxies.flatMap((proxy) => constraintOf(proxy)?.key ?? []);
  for (const [key, label] of service.others)
    if (!FOR_PROVIDER.test(key) && !selecting.includes(key))
      remarks.push(
        warning(label, `the label "traefik.${label.key}" is unknown, and is ignored; correct or remove it`),
      );
  return true;
}

function providerSetting({ settings }: Proxy, name: string): string | undefined {
  return ['providers.docker.', 'providers.swarm.', 'docker.']
    .map((provider) => settings.get(provider + name))
    .find((value) => value !== undefined);
}

/** Only the usual constraint is understood: one label below `traefik.`. */
function constraintOf(proxy: Proxy): { readonly key: string; readonly value: string } | undefined {
  const text = providerSetting(proxy, 'constraints') ?? '';
  const [, key, value = ''] = /^Label\([`"]traefik\.([^`"]+)[`"],\s*[`"]([^`"]*)[`"]\)$/.exec(text) ?? [];
  return key === undefined ? undefined : { key: key.toLowerCase(), value };
}

export function constraintRemarks(proxy: Proxy): Remark[] {
  const isSet = (providerSetting(proxy, 'constraints') ?? proxy.settings.get('constraints')) !== undefined;
  return isSet && constraintOf(proxy) === undefined && tagOf(proxy) === undefined
    ? [
        warning(
          proxy,
          "Traefik's constraints are not applied; give traefik.enable=false to the services that they exclude",
        ),
      ]
    : [];
}

/** Version 1's constraint. */
function tagOf({ settings }: Proxy): string | undefined {
  return /^tag==([\w.-]+)$/.exec(settings.get('constraints') ?? '')?.[1];
}

function exclusion({ others }: Labelled, proxy: Proxy): string | undefined {
  if (isFalse(providerSetting(proxy, 'exposedbydefault')) && !others.has('enable'))
    return 'Traefik exposes only services with traefik.enable=true';
  const [constraint, tag] = [constraintOf(proxy), tagOf(proxy)];
  if (constraint !== undefined && others.get(constraint.key)?.value !== constraint.value)
    return `Traefik exposes only services with traefik.${constraint.key}=${constraint.value}`;
  if (
    tag !== undefined &&
    others
      .get('tags')
      ?.value.split(/\s*,\s*/)
      .includes(tag) !== true
  )
    return `Traefik exposes only services with traefik.tags=${tag}`;
  return undefined;
}
