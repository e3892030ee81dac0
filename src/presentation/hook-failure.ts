/** Reports a failed `post_start` in the form that scripts know from Compose. */
import type { Task } from '../model/objects.ts';

export function hookFailureText({ serviceAnnotations: { name }, status: { error } }: Task): string {
  const [, code, output] = /: exit code (\d+)(?:, (.*))?/s.exec(error) ?? [];
  if (code === undefined) return `service ${name}: ${error}`;
  return `post_start: ${name} hook exited with status ${code}${output === undefined ? '' : `: ${output}`}`;
}
