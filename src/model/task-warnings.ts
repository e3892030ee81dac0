/** PURE: warnings about a task that runs nevertheless. They are part of its status message, which every version passes on. */
import type { TaskStatus } from './objects.ts';

/** A warning as a remark for a status message, where remarks stand in parentheses. */
export function warningNote(warning: string): string {
  return `warning: ${warning.replace(/[()]/g, '')}`;
}

/** The warnings in a status message. */
export function warningsOf({ message }: Pick<TaskStatus, 'message'>): string[] {
  return [...message.matchAll(/(?:\(|; )warning: (.*?)(?=\)|; warning: )/g)].map(
    ([, warning = '']) => warning,
  );
}
