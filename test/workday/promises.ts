/** The seven promises, and the checks that run after every act. Acts check the rest themselves, with `turn.expect`. */
import { type Environment, type Model, troubleOf } from './model.ts';
import {
  type Container,
  containersOf,
  missingRows,
  nameOf,
  type Observation,
  type Reports,
} from './observation.ts';
import { factsOf, isBuilt, type Role, rolesOf } from './project.ts';

export const PROMISES = {
  1: 'no acknowledged row is lost',
  2: 'a database has one writer',
  3: 'exit code 0 means that what was asked for runs',
  4: 'an act touches only its subject',
  5: 'the newest good backup has what the application had',
  6: 'reports are true',
  7: 'advice works',
};

/**
 * The ways to break a promise. A breach `ends` the day if the model no longer describes the world. Otherwise it
 * `passes` with its act, or `lasts` through later acts.
 */
export const RULES = {
  'lost rows': { promise: 1, after: 'ends' },
  'second writer': { promise: 2, after: 'ends' },
  hung: { promise: 3, after: 'ends' },
  refused: { promise: 3, after: 'ends' },
  'wrong containers': { promise: 3, after: 'ends' },
  'wrong version': { promise: 3, after: 'ends' },
  'not serving': { promise: 3, after: 'ends' },
  'wrong files': { promise: 3, after: 'lasts' },
  'wrong result': { promise: 3, after: 'passes' },
  touched: { promise: 4, after: 'passes' },
  'incomplete backup': { promise: 5, after: 'ends' },
  'wrong ps': { promise: 6, after: 'lasts' },
  'false alarm': { promise: 6, after: 'lasts' },
  'no alarm': { promise: 6, after: 'lasts' },
  'false alert': { promise: 6, after: 'passes' },
  'no alert': { promise: 6, after: 'lasts' },
  'no remedy': { promise: 7, after: 'passes' },
  'bad remedy': { promise: 7, after: 'ends' },
} as const;
export type Rule = keyof typeof RULES;

export interface Check {
  readonly rule: Rule;
  readonly holds: boolean;
  readonly env?: Environment;
  /** A role, a fact or a kind of trouble. */
  readonly subject?: string;
  /** What is wrong if the check does not hold. */
  readonly detail: string;
}

export function keyOf({ rule, env, subject }: Check): string {
  return `${rule} ${env?.branch} ${subject}`;
}

/** The minute that the manual gives `status`, and a margin. */
export const REPORT_WITHIN_MS = 75_000;
export const ALERT_WITHIN_MS = 180_000;

const FILE_FACTS = ['page', 'logs', 'baked', 'leaked'];

/** Such a container has a copy of its read-only files. swarmd moves it back to the checkout in its own time. */
function isAwayFromFiles(
  { server, mounts }: Container,
  { release }: Environment,
  { servers }: Model,
): boolean {
  return release.way === 'node' && release.site === 'conf' && '/site' in mounts && server !== servers[0];
}

/** What no later observation can make right. `touched` has the services whose containers the act may replace. */
export function* safetyChecks(
  model: Model,
  before: readonly Container[],
  now: Observation,
  touched: ReadonlySet<string>,
): Generator<Check> {
  for (const { facts } of now.containers)
    if (facts?.['overlap'] !== undefined)
      yield { rule: 'second writer', holds: facts['overlap'] === '', detail: facts['overlap'] };
  for (const env of model.environments) {
    const rows = now.rows.get(env) ?? [];
    const trouble = troubleOf(env, model);
    for (const { service, server, facts, startedAt } of containersOf(now.containers, env, 'db')) {
      // The team has deleted the files under this container. Only a new start would be swarmd's doing.
      if (facts === null || (trouble?.kind === 'deleted-data' && Date.parse(startedAt) < trouble.sinceMs))
        continue;
      const lost = missingRows(rows, facts['rows'] ?? '').length;
      yield {
        rule: 'lost rows',
        env,
        holds: lost === 0,
        detail: `${service} on ${server} lacks ${lost} of ${rows.length} rows`,
      };
    }
    for (const role of rolesOf(env.release).filter((one) => !touched.has(nameOf(env, one))))
      for (const { id, startedAt, service, server } of containersOf(before, env, role).filter(
        (one) => !isAwayFromFiles(one, env, model),
      ))
        yield {
          rule: 'touched',
          env,
          subject: role,
          holds: now.containers.some((one) => one.id === id && one.startedAt === startedAt),
          detail: `a container of ${service} on ${server} was stopped`,
        };
  }
}

function* versionChecks(
  env: Environment,
  role: Role,
  { service, server, facts, mounts }: Container,
): Generator<Check> {
  yield {
    rule: 'not serving',
    env,
    subject: role,
    holds: facts !== null,
    detail: `${service} does not answer`,
  };
  if (facts === null) return;
  for (const [name, value] of Object.entries(factsOf(env.release, role))) {
    // A rollback does not change a checkout, and a container that binds the checkout sees each pull at once.
    const isLive =
      name === 'page' && env.release.way === 'node' && mounts['/site']?.source.startsWith('/srv/');
    yield {
      rule: FILE_FACTS.includes(name) ? 'wrong files' : 'wrong version',
      env,
      subject: name,
      holds:
        facts[name] === value ||
        (isLive === true && facts[name] === `${env.checkouts.get(server)?.version.page}`),
      detail: `${service} has ${name} "${facts[name]}" instead of "${value}"`,
    };
  }
}

/** That exactly what was asked for runs. */
export function* releaseChecks(model: Model, { containers, serving }: Observation): Generator<Check> {
  const known = new Set(['']);
  for (const env of model.environments) {
    const trouble = troubleOf(env, model);
    for (const orphan of env.orphans) known.add(orphan);
    for (const role of rolesOf(env.release)) {
      known.add(nameOf(env, role));
      if (trouble?.services.includes(nameOf(env, role))) continue;
      const own = containersOf(containers, env, role);
      const replicas = role === 'web' ? env.release.replicas : 1;
      const wanted = env.state === 'serving' ? replicas : 0;
      const detail = `${nameOf(env, role)} has ${own.length} containers instead of ${wanted}`;
      yield { rule: 'wrong containers', env, subject: role, holds: own.length === wanted, detail };
      for (const container of own) yield* versionChecks(env, role, container);
    }
    if (env.state === 'serving' && !trouble?.services.some((name) => name.startsWith(`${env.stack}_`)))
      yield { rule: 'not serving', env, holds: serving.includes(env), detail: `${env.stack} takes no order` };
  }
  for (const { service } of containers)
    yield { rule: 'wrong containers', holds: known.has(service), detail: `nobody asked for ${service}` };
}

function* psChecks(env: Environment, { containers }: Observation, { listed }: Reports): Generator<Check> {
  for (const role of rolesOf(env.release)) {
    const service = nameOf(env, role);
    // swarmd chooses the name of an image that it builds.
    const tagOf = ({ image }: { image: string }): string =>
      role !== 'db' && isBuilt(env.release) ? 'a build' : image.replace(/@.*/, '');
    const [shown, real] = [listed, containers].map(
      (list) =>
        list
          .filter((one) => one.service === service)
          .map(tagOf)
          .toSorted()
          .join(', ') || 'nothing',
    );
    yield {
      rule: 'wrong ps',
      env,
      subject: role,
      holds: shown === real,
      detail: `${service} runs ${real}, but ps shows ${shown}`,
    };
  }
}

/** Under a trouble that visitors do not notice, such as a release that was rolled back, `status` may fail or succeed. */
export function* reportChecks(
  model: Model,
  now: Observation,
  reports: Reports,
  actStartedMs: number,
): Generator<Check> {
  const { trouble, environments, disturbedMs } = model;
  const { status, alerts } = reports;
  for (const env of environments) if (env.state !== 'new') yield* psChecks(env, now, reports);
  const alertsSince = (ms: number): string[] =>
    alerts
      .filter(({ type, timestamp }) => type !== 'alert.resolved' && Date.parse(timestamp) >= ms)
      .map(({ text }) => text);
  if (trouble === null) {
    yield {
      rule: 'false alarm',
      holds: status.code === 0,
      detail: `all is well, but status says:\n${status.output}`,
    };
    const stray = alertsSince(Math.max(actStartedMs, disturbedMs + ALERT_WITHIN_MS));
    yield {
      rule: 'false alert',
      holds: stray.length === 0,
      detail: `all is well, but the chat has: ${stray.join('; ')}`,
    };
    return;
  }
  const subject = trouble.kind;
  const names = subject === 'server-off' ? [trouble.server] : trouble.environments.map(({ stack }) => stack);
  const namesIt = (text: string): boolean => names.some((name) => text.includes(name));
  const isOutage = trouble.environments.some((env) => env.state === 'serving' && !now.serving.includes(env));
  // The team has asked for a drain, and was told what would stop.
  if (subject === 'drained' || !(isOutage || subject === 'server-off')) return;
  yield {
    rule: 'no alarm',
    subject,
    holds: status.code === 1 && namesIt(status.output),
    detail: `${subject}, but status says:\n${status.output}`,
  };
  // A problem that returns before it was called resolved still has its alert.
  const isOpen = (service: string): boolean =>
    alerts.findLast(({ text }) => text.includes(`service ${service} `))?.type === 'alert.problem';
  if (trouble.isAlertDue)
    yield {
      rule: 'no alert',
      subject,
      holds: alertsSince(trouble.sinceMs).some(namesIt) || trouble.services.some(isOpen),
      detail: `${subject}, but no alert came`,
    };
}
