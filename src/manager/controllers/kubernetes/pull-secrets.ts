/** The `imagePullSecrets` of a pod, or else of its account, as the registry credentials of its service. */
import { Buffer } from 'node:buffer';
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import { registryOf, repositoryOf } from '../../../model/image-reference.ts';
import { pullAccountOf } from '../../../model/kubernetes/accounts.ts';
import { listAt, valueAt } from '../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject, objectId } from '../../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { withoutStringData } from '../../../stacks/formats/kubernetes/apply/merge.ts';
import type { DerivationInput } from '../../../stacks/formats/kubernetes/derive.ts';
import { idOf } from '../../../stacks/formats/kubernetes/manifests.ts';
import type { StateView } from '../../state/view.ts';
import { podSpecOf } from './surroundings.ts';
import { joinLogins } from '../../../model/images/logins.ts';
import { clusterSupports } from '../../state/feature-levels.ts';

/** Those that exist, among the stack's `objects` by id or in another stack, and the `uses` of those that the stack lacks. */
export function pullSecretsOf(
  workload: KubernetesObject,
  objects: ReadonlyMap<string, KubernetesObject>,
  borrow: DerivationInput['borrow'],
): { readonly secrets: KubernetesObject[]; readonly uses: string[] } {
  const uses: string[] = [];
  const spec = podSpecOf(workload);
  const named = pullAccountOf(workload.namespace, spec);
  const account = named && (objects.get(objectId(workload.stack, named)) ?? borrow(named, workload));
  const secrets = listAt(
    typeof account === 'object' ? documentOf(account) : spec,
    'imagePullSecrets',
  ).flatMap((entry) => {
    const name = valueAt(entry, 'name');
    if (typeof name !== 'string') return [];
    const wanted = { kind: 'Secret', namespace: workload.namespace, name };
    const own = objects.get(objectId(workload.stack, wanted));
    if (own === undefined) uses.push(idOf(wanted));
    const found = own ?? borrow(wanted, workload);
    return typeof found === 'object' ? found : [];
  });
  return { secrets, uses };
}

/**
 * The `X-Registry-Auth` value with the logins for the registry of the main container's image. The one for
 * the longest part of its path is first. Those for other paths are last, and may serve its other containers.
 */
export function pullCredentials(
  view: StateView,
  secrets: readonly KubernetesObject[],
  { task: { container } }: ServiceSpec,
): string | undefined {
  const registry = registryOf(container.image);
  const found = secrets.flatMap(entriesOf).flatMap(([address, entry]) => {
    const [host, ...path] = address
      .replace(/^https?:\/\//, '')
      .replace(/\/v[12]\/?$/, '')
      .split('/');
    if (registryOf(`${host}/image`) !== registry) return [];
    const [user, ...rest] = decoded(valueAt(entry, 'auth')).split(':');
    const username = valueAt(entry, 'username') ?? user;
    const password = valueAt(entry, 'password') ?? rest.join(':');
    const prefix = `${registry}/${path.join('/')}`;
    const fit = `${repositoryOf(container.image)}/`.startsWith(prefix) ? prefix.length : 0;
    return { fit, login: { username, password, serveraddress: address } };
  });
  const used = clusterSupports(view, 'kubernetesWrites')
    ? found.sort((a, b) => b.fit - a.fit)
    : found.slice(0, 1);
  return joinLogins(used.map(({ login }) => login));
}

function entriesOf(secret: KubernetesObject): [address: string, entry: unknown][] {
  const file = (key: string): unknown =>
    tryParseJson(decoded(valueAt(withoutStringData(documentOf(secret)), 'data', key)));
  const auths = valueAt(file('.dockerconfigjson'), 'auths') ?? file('.dockercfg');
  return Object.entries(isObject(auths) ? auths : {});
}

function decoded(base64: unknown): string {
  return typeof base64 === 'string' ? Buffer.from(base64, 'base64').toString() : '';
}
