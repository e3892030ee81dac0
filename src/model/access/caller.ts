/** Who makes a call, and which stacks they may reach. */

/** Each role may do everything that the ones before it may. */
export const roles = ['viewer', 'deployer', 'operator', 'admin'] as const;
export type Role = (typeof roles)[number];

/** A role, and where it holds. */
export interface Authority {
  readonly role: Role;
  /** Patterns of stack names, in which `*` matches any text. Null: all stacks, and the objects outside stacks. */
  readonly stacks: readonly string[] | null;
}

/** An authenticated client of the API. */
export interface Caller extends Authority {
  readonly name: string;
  /** How it was authenticated. `cluster`: the call is swarmd's own. */
  readonly via: 'socket' | 'token' | 'certificate' | 'oidc' | 'cluster' | 'none';
  /** The client's address, or the socket that it used. */
  readonly from: string;
  /** The id of its record in the table `identity`, if it has one. */
  readonly identityId?: string;
  /** The serial number of a certificate that has no record. */
  readonly serial?: string;
  /** When its credential expires, in wall-clock milliseconds. */
  readonly expiresAt?: number;
  /** The id of the manager that received the call. */
  readonly through?: string;
  /** Only for `oidc.begin` at a dashboard port: that dashboard's origins, from the daemon's configuration. */
  readonly dashboardOrigins?: readonly string[];
}

/** The names of swarmd's own callers. A space and the name of a node or join token may follow. */
const OWN_NAMES = [
  'local',
  'anonymous',
  'swarmd',
  'autoscaler',
  'git',
  'auto-update',
  'atomic-rollback',
  'updater',
  'join',
  'node',
  'an older manager',
] as const;
export type OwnName = (typeof OWN_NAMES)[number] | `${'join token' | 'node'} ${string}`;

/** Whether a client with this name would pass for swarmd itself in the audit log and in events. */
export function isOwnName(name: string): boolean {
  const lower = name.trim().toLowerCase();
  return OWN_NAMES.some((own) => own === lower) || /^(?:join token|node) /.test(lower);
}

/** The name of a certificate's holder. Another CA, or `api-cert` without a role, may have issued any name. */
export function holderName(name: string): string {
  return isOwnName(name) ? `certificate ${name}` : name;
}

/** The caller of what a part of swarmd does by itself, such as `autoscaler`. */
export function clusterCaller(part: OwnName): Caller {
  return { name: part, via: 'cluster', from: '', role: 'admin', stacks: null };
}

/** A client without credentials. It may call only what the table of permissions opens to anonymous clients. */
export function anonymousCaller(from: string): Caller {
  return { name: 'anonymous', via: 'none', from, role: 'viewer', stacks: [] };
}

export const OWN_CALLER: Caller = clusterCaller('swarmd');

/** The client of a daemon's unix socket that presents no token. */
export const LOCAL_ADMIN: Caller = {
  name: 'local',
  via: 'socket',
  from: 'unix socket',
  role: 'admin',
  stacks: null,
};

/** Whether `role` includes `least`. */
export function includesRole(role: Role, least: Role): boolean {
  return roles.indexOf(role) >= roles.indexOf(least);
}

/** Why `pattern` is not a pattern of stack names; null if it is one. */
export function stackPatternProblem(pattern: unknown): string | null {
  if (typeof pattern === 'string' && /^[\w.*-]{1,64}$/.test(pattern)) return null;
  return `invalid stack pattern ${JSON.stringify(pattern)}: use up to 64 letters, digits and "_.-", and * for any text`;
}

export function matchesPattern(pattern: string, stack: string): boolean {
  const [first = '', ...rest] = pattern.split('*');
  const last = rest.pop();
  if (last === undefined) return stack === first;
  if (!stack.startsWith(first)) return false;
  let position = first.length;
  for (const part of rest) {
    const found = stack.indexOf(part, position);
    if (found < 0) return false;
    position = found + part.length;
  }
  return stack.length - last.length >= position && stack.endsWith(last);
}

/** Whether an object of `stack` is within reach. `stack` is undefined or empty for an object outside stacks. */
export function isInScope({ stacks }: Pick<Authority, 'stacks'>, stack: string | undefined): boolean {
  if (stacks === null) return true;
  return stack !== undefined && stack !== '' && stacks.some((pattern) => matchesPattern(pattern, stack));
}
