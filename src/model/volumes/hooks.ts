/** Which tasks take part in a backup. */
import type { Task } from '../objects.ts';
import { containersOf } from '../pod.ts';
import { isOneOff } from '../stack/one-off.ts';

/** A one-off has the hooks of its service, but does not run the program that they address. */
export function hasBackupHook(task: Task, hook: 'preBackup' | 'postBackup'): boolean {
  return !isOneOff(task.serviceAnnotations) && containersOf(task.spec).some(({ hooks }) => hooks?.[hook]);
}
