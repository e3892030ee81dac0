/** What containers of Kubernetes leave behind when they exit (ADR 153). The limits are the kubelet's. */
import type { MemberRun, MemberStatus } from '../pod.ts';

export const MESSAGE_BYTES_MAX = 4_096;
/** The containers of a pod share this equally. */
export const POD_MESSAGES_BYTES_MAX = 12_288;
/** Of a message that is the end of a log. */
export const LOG_TAIL = { lines: 80, bytes: 2_048 } as const;

type Members = readonly MemberStatus[];

export function messagesLength({ members = [] }: { readonly members?: Members }): number {
  const lengthOf = (run: MemberRun | undefined): number => run?.message?.length ?? 0;
  return members.reduce((sum, { run, previousRun }) => sum + lengthOf(run) + lengthOf(previousRun), 0);
}

export function withMessage({ message: _former, ...run }: MemberRun, message = ''): MemberRun {
  return message === '' ? run : { ...run, message };
}

/** Applies `change` to each message of a status or an observation. An empty result removes the message. */
export function mapMessages<T extends { readonly members?: Members }>(
  status: T,
  change: (message: string) => string,
): T {
  if (messagesLength(status) === 0) return status;
  const changed = (run: MemberRun): MemberRun => withMessage(run, run.message && change(run.message));
  const members = status.members?.map((one) => ({
    ...one,
    ...(one.run && { run: changed(one.run) }),
    ...(one.previousRun && { previousRun: changed(one.previousRun) }),
  }));
  return { ...status, members };
}

/** A runtime knows only the message of a container's last run. The last status has the one before. */
export function withPreviousMessages(members: Members, reported: Members = []): Members {
  return members.map((one) => {
    const { name, previousRun } = one;
    if (previousRun === undefined) return one;
    const last = reported.find((other) => other.name === name);
    const known = [last?.run, last?.previousRun].find((run) => run?.startedAt === previousRun.startedAt);
    return { ...one, previousRun: withMessage(previousRun, known?.message) };
  });
}
