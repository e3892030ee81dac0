/**
 * Decides whether another command has superseded what this one wrote. Every command that waits asks here (ADR 177).
 *
 * A later change supersedes if it undoes a setting that the command changed, gives the tasks another program, or stops
 * or starts the service. Other changes leave the command's result in place, such as scaling during an update.
 */
import { deepEqual } from '../../base/deep-equal.ts';
import { failedPrecondition } from '../../base/errors.ts';
import { isObject } from '../../base/is-object.ts';
import { withoutAutoUpdates } from '../../model/follow/auto-update.ts';
import { isRollback, type Service } from '../../model/objects.ts';
import type { ServiceSpec } from '../../model/spec.ts';
import { isStoppedService, startsNoTask, withoutStop } from '../../model/stack/stopped.ts';
import { runSameTasks } from '../../model/task-currency.ts';

/** A service as a command left it. A deployment's result has only the version. */
export type Written = Pick<Service, 'specVersion'> & Partial<Pick<Service, 'id' | 'spec'>>;

/** Whether the spec `now` supersedes a command's change from `before` to `own`. */
export type Replaces = (before: ServiceSpec | undefined, own: ServiceSpec, now: ServiceSpec) => boolean;

/** The rule of an attached `up`, during which people stop, start and scale its services. */
export const replacesProgram: Replaces = (_before, own, now) =>
  !runSameTasks(settingsOf(own), settingsOf(now));

export function supersededText(what: string): string {
  return `superseded: ${what} was changed again before this command had finished`;
}

/** One command's change of one service, compared with each later read of that service. */
export class OwnChange {
  readonly #before: ServiceSpec | undefined;
  readonly #replaces: Replaces;
  #written: Written | undefined;

  /**
   * @param before the spec before the command; undefined if the command has created the service.
   * @param written if the managers did not return it, the first read takes its place.
   */
  constructor(before: ServiceSpec | undefined, written: Written | undefined, rule: Replaces = replaces) {
    this.#before = before;
    this.#replaces = rule;
    this.#written = written;
  }

  isSuperseded(now: Service): boolean {
    const { id = now.id, specVersion, spec = earlierSpec(now, specVersion) } = this.#written ?? now;
    if (id !== now.id) return true;
    if (now.specVersion <= specVersion) {
      if (now.specVersion === specVersion) this.accept(now);
      return false;
    }
    // Only an automatic rollback leaves no previous spec. That of the command's own update is its failure.
    if (isRollback(now.updateStatus) && now.previousSpec === undefined)
      return now.specVersion > specVersion + 1;
    if (spec === undefined || this.#replaces(this.#before, spec, now.spec)) return true;
    this.#written = { id, spec, specVersion: now.specVersion };
    return false;
  }

  /** Throws if the change is superseded. */
  require(now: Service): void {
    if (this.isSuperseded(now)) throw failedPrecondition(supersededText(`service ${now.spec.name}`));
  }

  /** Takes the service's present spec for the command's own. */
  accept(now: Service): void {
    this.#written = now;
  }
}

/** The service's spec of that version, if it still has it. */
function earlierSpec(now: Service, specVersion: number): ServiceSpec | undefined {
  if (now.previousSpecVersion === specVersion) return now.previousSpec;
  return now.dependencyStatus?.restartVersion === specVersion + 1 && now.specVersion === specVersion + 1
    ? now.spec
    : undefined;
}

function replaces(before: ServiceSpec | undefined, own: ServiceSpec, now: ServiceSpec): boolean {
  if (isIdle(own) !== isIdle(now) || (!isIdle(own) && replacesProgram(before, own, now))) return true;
  return undoes(before && settingsOf(before), settingsOf(own), settingsOf(now));
}

function isIdle(spec: ServiceSpec): boolean {
  const { mode, autoscale } = spec;
  const hasNoReplica = mode.kind === 'replicated' && mode.replicas === 0 && autoscale === undefined;
  return hasNoReplica || isStoppedService(spec) || startsNoTask(spec);
}

/** The spec without what a stop, a restart, an automatic update or the autoscaler changes. */
function settingsOf(stored: ServiceSpec): ServiceSpec {
  const spec = withoutAutoUpdates(withoutStop(stored));
  const { mode, autoscale, task } = spec;
  return {
    ...spec,
    dockerEcho: '',
    mode: mode.kind === 'replicated' && autoscale !== undefined ? { ...mode, replicas: 0 } : mode,
    task: { ...task, forceUpdate: 0 },
  };
}

/** Whether a value that differs between `before` and `own` is different again in `now`. */
function undoes(before: unknown, own: unknown, now: unknown): boolean {
  if (deepEqual(before, own) || deepEqual(own, now)) return false;
  if (!isObject(own) || !isObject(now)) return true;
  const earlier = isObject(before) ? before : {};
  return Object.keys({ ...own, ...now }).some((key) => undoes(earlier[key], own[key], now[key]));
}
