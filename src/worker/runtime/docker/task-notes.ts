/** Warnings that are shown with a task's status. */
import type Dockerode from 'dockerode';
import type { TaskId } from '../../../model/ids.ts';
import { warningNote } from '../../../model/status/texts.ts';
import { hiddenText } from '../../../model/volumes/hidden-paths.ts';
import { hiddenPathsOf } from './hidden-paths.ts';

/** Warnings that must outlast this process. An image can carry the label too, hence the limit. */
export const NOTE_LABEL = 'swarmd.note';
const NOTE_LENGTH_MAX = 2_000;

export class TaskNotes {
  readonly #notes = new Map<TaskId, ReadonlySet<string>>();

  add(taskId: TaskId, notes: readonly string[]): void {
    if (notes.length > 0) this.#notes.set(taskId, new Set([...(this.#notes.get(taskId) ?? []), ...notes]));
  }

  text(taskId: TaskId, info: Dockerode.ContainerInspectInfo): string {
    const stored = info.Config.Labels?.[NOTE_LABEL]?.slice(0, NOTE_LENGTH_MAX) ?? [];
    const hidden = hiddenPathsOf(info).map((path) => warningNote(hiddenText(path)));
    return [...(this.#notes.get(taskId) ?? []), stored, hidden].flat().join('; ');
  }

  forget(taskId: TaskId): void {
    this.#notes.delete(taskId);
  }
}
