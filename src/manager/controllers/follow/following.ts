/**
 * The leader's polls of followed repositories and of the tags of auto-updated services, for one term.
 * Only timers and backoff are kept in memory: a new leader polls everything once and goes on from the state.
 */
import type { Clock } from '../../../base/clock.ts';
import { errorMessage } from '../../../base/errors.ts';
import type { Logger } from '../../../base/log.ts';
import { pinnedDigestOf } from '../../../model/follow/auto-update.ts';
import { problemText } from '../../../model/follow/source.ts';
import { withoutDigest } from '../../../model/image-reference.ts';
import type { Service } from '../../../model/objects.ts';
import type { AttemptLog } from '../../../model/follow/attempt.ts';
import type { StackChanges } from '../../../model/stack/api.ts';
import type { FollowContext, FollowedSources } from '../../calls/context.ts';
import type { Change } from '../../state/actions.ts';
import { AttemptRunner } from './attempt-runner.ts';
import { updateImage } from './auto-updates.ts';
import { storedAuth } from './core/auto-update.ts';
import { isRetried } from './core/source.ts';
import { type Poll, Poller } from './poller.ts';
import { syncSource } from './sources.ts';
import { withOwnAudit } from '../../records/audit/changes.ts';
import { withAdmission } from '../../admission/admission.ts';

/** A new leader's first lookups wait for the nodes, which serve them, to connect to it. */
const RECONNECT_MS = 15_000;

export class Following implements FollowedSources {
  readonly #context: FollowContext;
  readonly #log: Logger;
  readonly #sources: Poller;
  readonly #images: Poller;
  readonly #attempts: AttemptRunner;
  /** The ids of the auto-updated services. */
  readonly #services = new Set<string>();
  /** The same ids, by tag and credentials: each group shares its lookups. */
  #groups: ReadonlyMap<string, readonly string[]> = new Map();

  constructor(context: FollowContext, { clock, log }: { readonly clock: Clock; readonly log: Logger }) {
    this.#context = context;
    this.#log = log;
    this.#sources = new Poller(
      clock,
      this.#logged((stack, signal) => this.#pollSource(stack, signal)),
    );
    this.#images = new Poller(
      clock,
      this.#logged((key, signal) => this.#pollImage(key, signal)),
    );
    for (const service of context.view.all('service'))
      if (isAutoUpdated(service)) this.#services.add(service.id);
    this.#trackSources();
    this.#trackImages(RECONNECT_MS);
    this.#attempts = new AttemptRunner(context, { clock, log, onEnded: (stack) => this.pollNow(stack) });
  }

  pollNow(stack: string): void {
    this.#sources.pollNow(stack);
  }

  logOf(attemptId: string): AttemptLog | undefined {
    return this.#attempts.logOf(attemptId);
  }

  changesOf(attemptId: string, signal: AbortSignal): Promise<StackChanges | null> {
    return this.#attempts.changesOf(attemptId, signal);
  }

  /** The change feed: call after each applied batch. */
  changed(changes: readonly Change[]): void {
    let hasSources = false;
    let hasImages = false;
    for (const change of changes) {
      if (change.table === 'source') {
        hasSources = true;
        this.#logChange(change);
        if (change.after?.problem === undefined) this.#sources.recovered(change.id);
      } else if (change.table === 'credential') hasImages ||= this.#services.has(change.id);
      else if (change.table === 'service') {
        const [was, is] = [
          this.#services.has(change.id),
          change.after !== null && isAutoUpdated(change.after),
        ];
        if (is) this.#services.add(change.id);
        else this.#services.delete(change.id);
        hasImages ||= was !== is || (is && change.before?.specVersion !== change.after?.specVersion);
        if (is) this.#logUpdate(change.before, change.after);
      }
    }
    if (hasSources) this.#trackSources();
    if (hasImages) this.#trackImages();
    this.#attempts.changed(changes);
  }

  async stop(): Promise<void> {
    await Promise.all([this.#sources.stop(), this.#images.stop(), this.#attempts.stop()]);
  }

  #trackSources(): void {
    this.#sources.set(
      new Map(Array.from(this.#context.view.all('source'), ({ id, spec }) => [id, spec.intervalMs])),
    );
  }

  #trackImages(firstDelayMs = 0): void {
    const { view } = this.#context;
    const groups = Map.groupBy(this.#servicesOf(this.#services), ({ id, spec }) => {
      const { image } = spec.task.container;
      return `${withoutDigest(image)} ${storedAuth(view, id, image) ?? ''}`;
    });
    this.#groups = new Map(Array.from(groups, ([key, services]) => [key, services.map(({ id }) => id)]));
    const shortest = (services: readonly Service[]): number =>
      services.reduce(
        (least, { spec }) => Math.min(least, spec.autoUpdate?.intervalMs ?? Infinity),
        Infinity,
      );
    this.#images.set(
      new Map(Array.from(groups, ([key, services]) => [key, shortest(services)])),
      firstDelayMs,
    );
  }

  #servicesOf(ids: Iterable<string>): Service[] {
    return [...ids].flatMap((id) => this.#context.view.get('service', id) ?? []);
  }

  async #pollSource(stack: string, signal: AbortSignal): Promise<boolean> {
    const source = this.#context.view.get('source', stack);
    const context = withAdmission(withOwnAudit(this.#context, 'git', 'source.sync'));
    if (source === undefined) return true;
    const outcome = await syncSource(context, source, 'poll', signal);
    // The poll may have been the only one for a push.
    if (outcome === null) this.pollNow(stack);
    return outcome === null || outcome.ok || !isRetried(outcome.reason);
  }

  async #pollImage(key: string, signal: AbortSignal): Promise<boolean> {
    const [first, ...others] = this.#servicesOf(this.#groups.get(key) ?? []);
    const context = withOwnAudit(this.#context, 'auto-update', 'service.update');
    return first === undefined || (await updateImage(context, [first, ...others], signal)).ok;
  }

  /** The key is not logged, because that of an image holds its credentials. */
  #logged(poll: Poll): Poll {
    return (key, signal) =>
      poll(key, signal).catch((error: unknown) => {
        if (!signal.aborted)
          this.#log.warn('failed to poll a repository or a registry', { error: errorMessage(error) });
        return false;
      });
  }

  #logChange({ id: stack, before, after }: Change & { readonly table: 'source' }): void {
    if (after?.problem !== undefined)
      this.#log.warn('a stack cannot follow its repository', { stack, reason: problemText(after.problem) });
    else if (after !== null && after.applied.id !== (before?.applied.id ?? ''))
      this.#log.info('a stack is at a new commit', { stack, commit: after.applied.id });
  }

  #logUpdate(before: Service | null, after: Service | null): void {
    const status = after?.autoUpdateStatus;
    if (after === null || status === undefined) return;
    const service = after.spec.name;
    if (status.last?.at !== before?.autoUpdateStatus?.last?.at)
      this.#log.info('updating a service to the new digest of its tag', {
        service,
        digest: pinnedDigestOf(after.spec.task.container.image),
      });
    if (status.problem !== '' && status.problem !== before?.autoUpdateStatus?.problem)
      this.#log.warn('a service is not updated automatically', { service, reason: status.problem });
  }
}

function isAutoUpdated({ spec, pendingDelete }: Service): boolean {
  return spec.autoUpdate !== undefined && !pendingDelete;
}
