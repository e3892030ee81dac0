/**
 * A workload that releases an application again and again: a database, a migration and a web tier, each depending on
 * the one before. Some migrations fail. Invariants:
 * - No migration of a release is scheduled before the database of that release was up.
 * - No web task of a release, not even a replacement, is scheduled before the migration of that release has completed.
 * - After healing, a service waits only for a dependency in trouble, and the planner has missed no change.
 */
import { seededRandom } from '../support/fakes/seeded-random.ts';
import { planDependencies } from '../../src/manager/planning/dependencies/planner.ts';
import type { Change } from '../../src/manager/state/actions.ts';
import type { Store } from '../../src/manager/state/store.ts';
import type { ServiceView } from '../../src/model/api.ts';
import { defaultServiceSpec, defaultTaskSpec, defaultUpdateConfig } from '../../src/model/defaults.ts';
import type { Task } from '../../src/model/objects.ts';
import type { ServiceSpec } from '../../src/model/spec.ts';
import type { ServiceDependency } from '../../src/model/stack/dependencies.ts';
import { isUp } from '../../src/model/task-state.ts';
import type { Client } from './keyed-changes.ts';

export class Releases {
  readonly seen = { releases: 0, releasesServed: 0 };
  readonly #violation: (what: string) => void;
  /** What has been ready, as `SERVICE RELEASE=N`. */
  readonly #ready = new Set<string>();

  constructor(violation: (what: string) => void) {
    this.#violation = violation;
  }

  /** Deploys a release: usually after the last one has ended, but sometimes over it. */
  async act({ call, dice }: Client): Promise<void> {
    const services = (await call('service.list', { stack: null })) as ServiceView[];
    const web = services.find(({ spec }) => spec.name === 'web');
    const { hold, wait } = web?.dependencyStatus ?? {};
    const isBusy =
      hold === undefined ? web?.conditions?.[0].type === 'Progressing' : wait?.state !== 'failed';
    if (isBusy && !dice.chance(20)) return;
    const release = ++this.seen.releases;
    const specs = [
      spec('db', release, ['run'], 1),
      spec('migrate', release, ['exit', dice.chance(250) ? '1' : '0'], 1, ['db', 'healthy']),
      spec('web', release, ['run'], 1 + dice.below(3), ['migrate', 'completed']),
    ];
    const versionOf = (name: string) => services.find((one) => one.spec.name === name)?.specVersion ?? null;
    await call('service.deploy', {
      services: specs.map((one) => ({ spec: one, specVersion: versionOf(one.name) })),
      remove: [],
    });
  }

  /** Checks an applied entry, or an installed snapshot if `changes` is null. */
  applied(store: Store, changes: readonly Change[] | null): void {
    const changed = changes?.flatMap(({ table, after }) =>
      table === 'task' && after !== null ? [after] : [],
    );
    const tasks: Task[] = changed ?? [...store.all('task')];
    for (const task of tasks) {
      const { name } = task.serviceAnnotations;
      const key = `${name} ${task.spec.container.env[0]}`;
      if (this.#ready.has(key) || !(name === 'migrate' ? task.status.state === 'complete' : isUp(task)))
        continue;
      this.#ready.add(key);
      if (name === 'web') this.seen.releasesServed += 1;
    }
    for (const { serviceAnnotations, spec, status, id } of tasks) {
      const needed = { migrate: 'db', web: 'migrate' }[serviceAnnotations.name];
      const key = `${needed} ${spec.container.env[0]}`;
      if (needed !== undefined && status.state !== 'new' && !this.#ready.has(key))
        this.#violation(
          `task ${id} of ${serviceAnnotations.name} is ${status.state} before ${key} was ready`,
        );
    }
  }

  /** Where the healed cluster has not converged. */
  problems(store: Store, nowMs: number): string[] {
    const { actions } = planDependencies(store, { nowMs, random: seededRandom(1) });
    const waiting = [...store.all('service')].filter(
      (one) => one.dependencyStatus?.wait?.state === 'waiting',
    );
    return [
      ...waiting.map(({ spec, dependencyStatus }) => `${spec.name} is ${dependencyStatus?.wait?.message}`),
      ...(actions.length === 0 ? [] : [`the planner has missed work: ${JSON.stringify(actions)}`]),
    ];
  }
}

function spec(
  name: string,
  release: number,
  command: readonly string[],
  replicas: number,
  dependency?: readonly [string, ServiceDependency['condition']],
): ServiceSpec {
  const container = {
    ...defaultTaskSpec.container,
    command,
    env: [`RELEASE=${release}`],
    stopGraceMs: 1_000,
  };
  const restart = { ...defaultTaskSpec.restart, delayMs: 200, maxAttempts: name === 'migrate' ? 3 : 0 };
  const [service, condition] = dependency ?? [];
  return {
    ...defaultServiceSpec,
    name,
    mode: { kind: 'replicated', replicas },
    update: { ...defaultUpdateConfig, monitorMs: 100 },
    task: { ...defaultTaskSpec, runtime: 'process', container, restart },
    ...(service && condition ? { dependsOn: [{ service, condition, required: true, restart: false }] } : {}),
  };
}
