/**
 * Lets the runs of a stack's operation wait for each other (ADR 148). For any other run it does nothing.
 * Invariant: a part of a backup passes a stage only together with all others. One that comes later waits until
 * it is replaced, because its capture would be of another moment.
 */
import { hasEnded, type VolumeOperation } from '../../../model/volumes/objects.ts';
import { type Moment, type Stage, stages } from '../../../model/volumes/steps.ts';
import { partsOf } from '../../state/stack-operations.ts';
import type { Job } from './job.ts';

interface Member extends Job {
  readonly operation: VolumeOperation;
  readonly meeting: Meeting;
}

export class Meeting {
  /** `again`: the same capture had passed the stage before. `late`: the others had. */
  missed: 'again' | 'late' | null = null;
  readonly #run: Member;
  readonly #runs: ReadonlyMap<string, Member>;
  /** The rank of the last stage that a part has reached, or that the stack's run has opened. */
  #rank = -1;

  /** @param runs all that this leader has, by the ids of their operations. */
  constructor(run: Member, runs: ReadonlyMap<string, Member>) {
    this.#run = run;
    this.#runs = runs;
  }

  /** For a part: waits until the stack's run opens the stage. */
  async reach(stage: Stage): Promise<void> {
    const { partOf, kind } = this.#run.operation;
    if (partOf === undefined) return;
    const rank = stages.indexOf(stage);
    const isOpen = (): boolean => this.#rankOf(partOf) >= rank;
    if (kind === 'backup' && isOpen()) this.missed = this.#rank >= rank ? 'again' : 'late';
    this.#rank = rank;
    this.#runs.get(partOf)?.changed();
    await this.#run.until(
      () => (isOpen() && this.missed === null ? null : 'ready for the next step'),
      Infinity,
      '',
    );
  }

  /** For a part that begins a capture: the parameter with which its node reaches the stages. */
  moment(): { readonly moment?: Moment } {
    const { partOf, skipsClones } = this.#run.operation;
    this.#rank = -1;
    return partOf === undefined
      ? {}
      : { moment: { mayClone: !skipsClones, reach: (stage) => this.reach(stage) } };
  }

  /** For the stack's run: waits until its parts have reached the stage, or have ended. False if one has missed a stage. */
  async gather(stage: Stage | 'end'): Promise<boolean> {
    const rank = stage === 'end' ? Infinity : stages.indexOf(stage);
    const isInStep = (): boolean => this.#open().every(({ id }) => this.missedBy(id) === null);
    await this.#run.until(
      () => {
        const behind = isInStep() ? this.#open().find(({ id }) => this.#rankOf(id) < rank) : undefined;
        if (behind === undefined) return null;
        const activity = this.#runs.get(behind.id)?.progress?.activity ?? 'queued';
        return `${behind.volumes.map(({ name }) => name).join(', ')}: ${activity}`;
      },
      Infinity,
      '',
    );
    return isInStep();
  }

  /** For the stack's run: lets its parts pass the stages up to this one. Null closes all. */
  open(stage: Stage | null): void {
    this.#rank = stage === null ? -1 : stages.indexOf(stage);
    for (const { id } of this.#open()) this.#runs.get(id)?.changed();
  }

  missedBy(partId: string): Meeting['missed'] {
    return this.#runs.get(partId)?.meeting.missed ?? null;
  }

  #open(): VolumeOperation[] {
    return partsOf(this.#run.dependencies.view, this.#run.operation).filter((one) => !hasEnded(one));
  }

  #rankOf(id: string): number {
    const meeting = this.#runs.get(id)?.meeting;
    return meeting === undefined ? -1 : meeting.#rank;
  }
}
