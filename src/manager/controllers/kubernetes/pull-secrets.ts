/** A pod's `imagePullSecrets` as the registry credentials of its service. */
import { Buffer } from 'node:buffer';
import { isObject } from '../../../base/is-object.ts';
import { tryParseJson } from '../../../base/json.ts';
import { registryOf } from '../../../model/image-reference.ts';
import { valueAt } from '../../../model/kubernetes/document.ts';
import { documentOf, type KubernetesObject } from '../../../model/kubernetes/objects.ts';
import type { ServiceSpec } from '../../../model/spec.ts';
import { listAt, podSpecOf } from './surroundings.ts';

const KEY = '.dockerconfigjson';

/** The `X-Registry-Auth` value for the main container's image, from the Secrets among `objects`. */
export function pullCredentials(
  objects: readonly KubernetesObject[],
  workload: KubernetesObject,
  { task }: ServiceSpec,
): string | undefined {
  const registry = registryOf(task.container.image);
  for (const entry of listAt(podSpecOf(workload), 'imagePullSecrets')) {
    const secret = objects.find(
      ({ kind, namespace, name }) =>
        kind === 'Secret' && namespace === workload.namespace && name === valueAt(entry, 'name'),
    );
    const auths = secret && valueAt(tryParseJson(configOf(secret)), 'auths');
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

function configOf(secret: KubernetesObject): string {
  const plain = valueAt(documentOf(secret), 'stringData', KEY);
  return typeof plain === 'string' ? plain : decoded(valueAt(documentOf(secret), 'data', KEY));
}

function decoded(base64: unknown): string {
  return typeof base64 === 'string' ? Buffer.from(base64, 'base64').toString() : '';
}
