/** Reports a failed `post_start` or `pre_stop` in the form that scripts know from Compose. */
import type { Task } from '../model/objects.ts';

/** `error` starts with the hook's key. */
export function hookFailureText(
  { serviceAnnotations: { name }, status }: Task,
  error = status.error,
): string {
  const [, code, output] = /: exit code (\d+)(?:, (.*))?/s.exec(error) ?? [];
  if (code === undefined) return `service ${name}: ${error}`;
  return `${error.split(' ', 1)[0]}: ${name} hook exited with status ${code}${output === undefined ? '' : `: ${output}`}`;
}
