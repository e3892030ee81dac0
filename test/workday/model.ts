/** What the team believes about its cluster. Acts change it, and the promises compare it with what is observed. */
import type { Files } from './files.ts';
import type { Project, Version } from './project.ts';

/** A version, and how it was deployed: by `up` on a node or a laptop, from git, or by `stack deploy`. */
export type Release = Version & { readonly way: 'node' | 'laptop' | 'git' | 'stack' };

export interface Checkout {
  path: string;
  version: Version;
  ignored: Files;
}

export interface Backup {
  readonly release: Release;
  /** The rows that were acknowledged before it began. */
  readonly rows: readonly number[];
  /** The command that swarmd gave for restoring it. */
  readonly advice: string | null;
}

export interface Environment {
  readonly branch: string;
  stack: string;
  /** The branch's last commit, with the team's current values. */
  head: Version;
  /** What was deployed last. */
  release: Release;
  /** What a rollback returns to. It is null where the team cannot be sure. */
  previous: Release | null;
  /** The checkout of the last `up`, as `MACHINE:PATH`. It is null where the team cannot be sure. */
  origin: string | null;
  /** The values that the stack keeps since it followed git, and the checkout of its last `up --follow`. */
  kept: { readonly values: Version; readonly origin: string | null } | null;
  state: 'new' | 'serving' | 'stopped' | 'down';
  /** Services that have left the file, and may still run. */
  readonly orphans: Set<string>;
  /** The rows that the database has acknowledged. */
  rows: number[];
  backup: Backup | null;
  readonly checkouts: Map<string, Checkout>;
  /** The acts that were played on it, the current one included. */
  readonly acts: string[];
  /** What the team has done to the database's directory on its server. */
  directory: 'untouched' | 'created' | 'moved';
}

export type TroubleKind =
  'bad-release' | 'sick-database' | 'paused' | 'deleted-data' | 'drained' | 'server-off';

/** Something that is wrong until the team ends it. There is one at a time. */
export interface Trouble {
  readonly kind: TroubleKind;
  readonly environments: readonly Environment[];
  /** The services that need not run as deployed, such as `shop_db`. */
  readonly services: readonly string[];
  readonly server: string;
  /** The services that had a container on the absent server. It may take the place of its stand-in when the server returns. */
  readonly displaced?: readonly string[];
  readonly sinceMs: number;
  /** Set once the team has waited long enough for an alert. */
  isAlertDue?: true;
}

export interface Model {
  readonly environments: readonly [production: Environment, staging: Environment];
  /** The team's commands go to the first server, which is a manager. */
  servers: [string, ...string[]];
  /** Machines that were never in a cluster. */
  readonly spares: string[];
  readonly managers: Set<string>;
  target: 'drive' | 'sftp' | 'rate-limited-sftp' | null;
  trouble: Trouble | null;
  /** The last time at which the team gave cause for an alert. */
  disturbedMs: number;
  /** Numbers the versions, values and directories. */
  counter: number;
  /** Nothing can follow the last act. */
  isOver: boolean;
}

export const LAPTOPS = ['laptop1', 'laptop2'] as const;

export function newModel(project: Project): Model {
  const environment = (name: string, stack: string, branch: string, port: number): Environment => {
    const head = { ...project, environment: name, port, password: 1, key: 1 };
    return {
      branch,
      stack,
      head,
      release: { ...head, way: 'node' },
      previous: null,
      origin: null,
      kept: null,
      state: 'new',
      orphans: new Set(),
      rows: [],
      backup: null,
      checkouts: new Map(),
      acts: [],
      directory: 'untouched',
    };
  };
  return {
    environments: [
      environment('live', 'shop', 'main', 8000),
      environment('trial', 'staging', 'staging', 9000),
    ],
    servers: ['server1'],
    spares: ['server2', 'server3', 'server4'],
    managers: new Set(['server1']),
    target: null,
    trouble: null,
    disturbedMs: 0,
    counter: 1,
    isOver: false,
  };
}

export function troubleOf(env: Environment, { trouble }: Model): Trouble | null {
  return trouble?.environments.includes(env) ? trouble : null;
}

export function isFollowed({ state, release }: Environment): boolean {
  return release.way === 'git' && (state === 'serving' || state === 'stopped');
}

/** Whether a second replica would be a second server on the same files. Replicas may share a file of SQLite. */
export function hasSoleServer(env: Environment): boolean {
  // Each replica has its own anonymous volumes, and under Swarm's rules its own named volumes too.
  return isProject(env) && env.release.storage !== 'anonymous' && env.release.database !== 'one-file';
}

export function isProject({ release }: Environment): boolean {
  return release.way !== 'stack';
}

/** Whether the release is the branch's head, and not a rollback or a change by hand. */
export function isCurrent({ head, release }: Environment): boolean {
  return (Object.keys(head) as (keyof Version)[]).every((key) => head[key] === release[key]);
}
