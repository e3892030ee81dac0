/** The link to a task's terminal. */
import { SquareTerminal } from 'lucide-preact';
import type { JSX } from 'preact';
import { href } from '../../app/location.ts';
import { useMayChange } from '../../ui/dialog.tsx';

/** Absent for a role that may not run commands, and in the past. */
export function TerminalButton({ taskId }: { readonly taskId: string }): JSX.Element | null {
  if (!useMayChange('task.channel')) return null;
  return (
    <a class="button" href={href(['terminal', taskId])}>
      <SquareTerminal aria-hidden="true" />
      Terminal
    </a>
  );
}
