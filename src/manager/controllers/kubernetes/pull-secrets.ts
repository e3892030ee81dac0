/** The `imagePullSecrets` of a pod, or else of its account, as the registry credentials of its service. */
import { Buffer } from 'node:buffer';
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { pullAccountOf } from '../../../model/kubernetes/accounts.ts';
import { listAt, valueAt } from '../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject, objectId } from '../../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { withoutStringData } from '../../../stacks/formats/kubernetes/apply/merge.ts';
import type { DerivationInput } from '../../../stacks/formats/kubernetes/derive.ts';
import { idOf } from '../../../stacks/formats/kubernetes/manifests.ts';
import { podSpecOf } from './surroundings.ts';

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

/** The `X-Registry-Auth` value for the main container's image, from the first of the Secrets that has one. */
export function pullCredentials(
  secrets: readonly KubernetesObject[],
  { task }: ServiceSpec,
): string | undefined {
  const registry = registryOf(task.container.image);
  for (const secret of secrets) {
    const file = (key: string): unknown =>
      tryParseJson(decoded(valueAt(withoutStringData(documentOf(secret)), 'data', key)));
    const auths = valueAt(file('.dockerconfigjson'), 'auths') ?? file('.dockercfg');
    for (const [address, login] of Object.entries(isObject(auths) ? auths : {})) {
      const [host] = address.replace(/^https?:\/\//, '').split('/');
      if (registryOf(`${host}/image`) !== registry) continue;
      const [user, ...rest] = decoded(valueAt(login, 'auth')).split(':');
      const username = valueAt(login, 'username') ?? user;
      const password = valueAt(login, 'password') ?? rest.join(':');
      return Buffer.from(JSON.stringify({ username, password, serveraddress: address })).toString(
        'base64url',
      );
    }
  }
  return undefined;
}

function decoded(base64: unknown): string {
  return typeof base64 === 'string' ? Buffer.from(base64, 'base64').toString() : '';
}
