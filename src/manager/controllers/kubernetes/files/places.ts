/** Names an object of the files in messages. */
import type { FileObject } from '../../../../stacks/formats/kubernetes/apply/file-objects.ts';

/** `app.yaml:12: Deployment/web`. */
export function placeOf({ file, lines, kind, name }: FileObject): string {
  return `${file}:${typeof lines === 'number' ? lines : lines.line}: ${kind}/${name}`;
}
