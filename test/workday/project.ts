/** The team's project: the parts that a seed draws, and what each service must then see. */
import type { Dice } from './dice.ts';

/** What the repository says. */
export interface Project {
  /** The file's `name`. Without it, the directory names the project. */
  readonly name: string | null;
  readonly image: 'public' | 'private' | 'built' | 'built-and-named';
  /** The image's `USER`. */
  readonly user: number;
  readonly code: number;
  readonly defect: 'crashes' | 'hangs' | 'migration' | 'build' | 'processor' | null;
  /** The line of `.dockerignore` that keeps a key out of the image. */
  readonly ignored: '**/*.pem' | '**.pem';
  /** The build copies a file that git ignores. */
  readonly bakes: boolean;
  readonly entrance: 'port' | 'route';
  readonly replicas: number;
  readonly greeting: number;
  /** The bound directory that has the page. Only `conf` is bound read-only. */
  readonly site: 'conf' | 'content' | 'data' | null;
  readonly page: number;
  /** Of `conf`, it binds only the page. */
  readonly bindsFile: boolean;
  /** A bound directory with the subdirectory `logs`, and perhaps a file. */
  readonly logs: 'skeleton' | 'with-file' | null;
  /** The name of the database's service. */
  readonly db: string;
  /** What stores the rows. The witness looks like a server, or like SQLite with `one-file`. No seed draws `postgres`. */
  readonly database: 'witness' | 'one-file' | 'postgres';
  readonly storage: 'named' | 'external' | 'anonymous' | 'bind' | 'absolute' | 'device';
  /** The key of its volume. */
  readonly volume: string;
  /** A mistake in the database's mount: another path or source, no line at all, or a tmpfs in its place. */
  readonly slip: 'path' | 'line' | 'tmpfs' | 'source' | null;
  readonly stopSeconds: number;
  readonly restart: boolean;
  readonly healthchecks: boolean;
  readonly worker: boolean;
  readonly migration: boolean;
  readonly schedule: boolean;
  readonly envFile: boolean;
  readonly override: boolean;
}

/** What each environment keeps out of git. */
export interface Values {
  readonly environment: string;
  readonly port: number;
  readonly password: number;
  readonly key: number;
}

export type Version = Project & Values;

/** The services that keep running. */
export const ROLES = ['web', 'db', 'worker'] as const;
export type Role = (typeof ROLES)[number];

/** What a witness reports. */
export type Facts = Readonly<Record<string, string>>;

export const SIMPLEST: Project = {
  name: null,
  image: 'public',
  user: 0,
  code: 1,
  defect: null,
  ignored: '**/*.pem',
  bakes: false,
  entrance: 'port',
  replicas: 1,
  greeting: 1,
  site: null,
  page: 1,
  bindsFile: false,
  logs: null,
  db: 'db',
  database: 'witness',
  storage: 'named',
  volume: 'rows',
  slip: null,
  stopSeconds: 0,
  restart: false,
  healthchecks: false,
  worker: false,
  migration: false,
  schedule: false,
  envFile: false,
  override: false,
};

/** The values of the parts that are neither a number nor a switch. */
export const CHOICES = {
  name: [null, 'shop'],
  image: ['public', 'private', 'built', 'built-and-named'],
  ignored: ['**/*.pem', '**.pem'],
  entrance: ['port', 'route'],
  site: [null, 'conf', 'content', 'data'],
  logs: [null, null, 'skeleton', 'with-file'],
  database: ['witness', 'one-file', 'postgres'],
  storage: ['named', 'bind', 'external', 'anonymous', 'absolute', 'device'],
} as const;

/** One project in five has only what Swarm understands. */
export function drawProject(dice: Dice): Project {
  const plain: Project = {
    ...SIMPLEST,
    user: dice.pick([0, 1000]),
    replicas: dice.pick([1, 1, 2]),
    stopSeconds: dice.pick([0, 2, 4]),
    restart: dice.oneIn(2),
    healthchecks: dice.oneIn(2),
    worker: dice.oneIn(3),
    envFile: dice.oneIn(2),
  };
  if (dice.oneIn(5)) return plain;
  return {
    ...plain,
    name: dice.pick(CHOICES.name),
    image: dice.pick(CHOICES.image),
    ignored: dice.pick(CHOICES.ignored),
    bakes: dice.oneIn(3),
    entrance: dice.pick(CHOICES.entrance),
    site: dice.pick(CHOICES.site),
    logs: dice.pick(CHOICES.logs),
    storage: dice.pick(dice.oneIn(3) ? CHOICES.storage.slice(2) : CHOICES.storage.slice(0, 2)),
    migration: dice.oneIn(2),
    schedule: dice.oneIn(6),
    override: dice.oneIn(3),
    bindsFile: dice.oneIn(2),
    database: dice.oneIn(4) ? 'one-file' : 'witness',
  };
}

export function isBuilt({ image }: Project): boolean {
  return image === 'built' || image === 'built-and-named';
}

export function suitsSwarm(project: Project): boolean {
  const keys = [
    'name',
    'image',
    'entrance',
    'site',
    'logs',
    'storage',
    'migration',
    'schedule',
    'override',
  ] as const;
  return keys.every((key) => project[key] === SIMPLEST[key]);
}

export function rolesOf(project: Project): Role[] {
  return ROLES.filter((role) => role !== 'worker' || project.worker);
}

export function serviceOf(project: Project, role: Role): string {
  return role === 'db' ? project.db : role;
}

export function domainOf({ environment }: Values): string {
  return `${environment}.example.com`;
}

export function passwordOf({ environment, password }: Values): string {
  return `${environment}-password-${password}`;
}

export function keyOf({ environment, key }: Values): string {
  return `${environment}-key-${key}`;
}

export function factsOf(version: Version, role: Role): Facts {
  if (role === 'db') return { password: passwordOf(version) };
  const application = { code: `${version.code}`, key: keyOf(version) };
  if (role === 'worker') return application;
  return {
    ...application,
    password: passwordOf(version),
    greeting: `hello-${version.greeting}`,
    ...(version.site && { page: `${version.page}` }),
    ...(version.logs && { logs: 'writable' }),
    ...(isBuilt(version) && { leaked: '', baked: version.bakes ? domainOf(version) : '' }),
  };
}
