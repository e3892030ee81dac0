/** Stores the registry credentials that are sent with a service. */
import { Buffer } from 'node:buffer';
import { deepEqual } from '../../base/deep-equal.ts';
import { invalidArgument } from '../../base/errors.ts';
import { tryParseJson } from '../../base/json.ts';
import { registryOf } from '../../model/image-reference.ts';
import { NEW_META } from '../../model/meta.ts';
import type { Service } from '../../model/objects.ts';
import type { Action } from '../state/actions.ts';
import type { StateView } from '../state/view.ts';

/** Generous, because some registries issue long tokens. */
export const REGISTRY_AUTH_BYTES_MAX = 64 * 1024;

/** Logins by registry. */
interface OtherLogins {
  /** For the registries for which the service has none. */
  readonly defaults?: Readonly<Record<string, string>>;
  /** These replace the service's own. */
  readonly renewed?: Readonly<Record<string, string>>;
}

/**
 * Stores `registryAuth` for the registry of the service's image; null changes nothing. Credentials for other registries
 * are kept, because a rollback may need them.
 */
export function credentialActions(
  view: StateView,
  service: Service,
  registryAuth: string | null,
  { defaults, renewed }: OtherLogins = {},
): Action[] {
  const isGiven = registryAuth !== null && registryAuth !== '' && !isEmptyAuth(registryAuth);
  const given = isGiven && { [registryOf(service.spec.task.container.image)]: registryAuth };
  const current = view.get('credential', service.id);
  const auths = { ...defaults, ...current?.auths, ...renewed, ...given };
  if (deepEqual(auths, current?.auths ?? {})) return [];
  if (current === undefined) {
    const meta = NEW_META;
    return [{ kind: 'create', table: 'credential', object: { id: service.id, meta, auths } }];
  }
  return [
    { kind: 'update', table: 'credential', object: { ...current, auths }, expect: current.meta.version },
  ];
}

/** Whether the credentials are empty: clients that have none send an empty object. Throws if they are malformed. */
export function isEmptyAuth(text: string): boolean {
  const malformed = invalidArgument(
    'invalid registryAuth: must be a base64-encoded JSON object with username and password, or identitytoken',
  );
  if (text.length > REGISTRY_AUTH_BYTES_MAX) throw malformed;
  const value = tryParseJson(Buffer.from(text, 'base64url').toString('utf8'));
  if (value === null) return true;
  if (typeof value !== 'object' || Array.isArray(value)) throw malformed;
  return Object.values(value).every((member) => member === '');
}
