/** The names that Marathon's ids have in a stack and in DNS. */
import { createHash } from 'node:crypto';
import { marathonTasksName } from '../../../model/network/endpoint-names.ts';
import { NAME_LENGTH_MAX } from '../../../model/validation/names.ts';
import type { StackBuilder } from '../stack-builder.ts';
import { segmentsOf } from './definitions.ts';

const DIGEST_LENGTH = 6;

function withDigest(key: string, id: string, lengthMax: number): string {
  const digest = createHash('sha256').update(id).digest('hex').slice(0, DIGEST_LENGTH);
  return `${key.slice(0, Math.max(1, lengthMax - DIGEST_LENGTH - 1))}-${digest}`;
}

/** `key`, shortened if the stack's service of that key would have too long a name. */
export function fittedKey(key: string, stack: StackBuilder): string {
  const lengthMax = NAME_LENGTH_MAX - stack.fullName('').length;
  return key.length > lengthMax ? withDigest(key, key, lengthMax) : key;
}

/**
 * The service key of each id: `/shop/db` is `shop-db`. Ids with the same key, such as `/shop-db`, get a digest, except the
 * one with the fewest segments. The order of the files has no effect.
 */
export function serviceKeys(ids: Iterable<string>, stack: StackBuilder): Map<string, string> {
  const keys = new Map<string, string>();
  const plain = (id: string): string => segmentsOf(id).join('-').replace(/[._]/g, '-').toLowerCase();
  for (const [key, rivals] of Map.groupBy(ids, plain)) {
    rivals.sort((a, b) => segmentsOf(a).length - segmentsOf(b).length || (a < b ? -1 : 1));
    for (const [index, id] of rivals.entries())
      keys.set(id, fittedKey(index === 0 ? key : withDigest(key, id, Infinity), stack));
  }
  return keys;
}

/** The label of an id in Mesos-DNS: `/shop/db` is `db-shop`. */
function dnsLabel(id: string): string {
  const label = segmentsOf(id).reverse().join('-').replace(/[._]/g, '-').toLowerCase();
  return label.slice(0, NAME_LENGTH_MAX).replace(/-+$/, '');
}

/** The names under which callers expect an app at its host ports, and at its container ports. */
export function dnsNames(id: string): { readonly host: string[]; readonly container: string[] } {
  const app = `${dnsLabel(id)}.marathon`;
  const dcos = (zone: string): string => `${app}.${zone}.dcos.thisdcos.directory`;
  return {
    host: [`${app}.mesos`, `${app}.slave.mesos`, dcos('agentip'), dcos('autoip')],
    container: [marathonTasksName(dnsLabel(id))],
  };
}
