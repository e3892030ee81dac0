/** The frames of a terminal's channel, and what to say when it ends. */
import type { TerminalSize } from '../../../../model/task-io.ts';

/** The most bytes of input in one frame. */
const INPUT_BYTES = 16 * 1024;

/** As a WebSocket carries them: `bytes` are in base64. */
export type TerminalFrame =
  | { readonly kind: 'data'; readonly bytes: string }
  | { readonly kind: 'resize'; readonly size: TerminalSize }
  | { readonly kind: 'exit'; readonly code: number };

export function inputFrames(bytes: Uint8Array): TerminalFrame[] {
  return Array.from({ length: Math.ceil(bytes.length / INPUT_BYTES) }, (_, index) => {
    const piece = bytes.subarray(index * INPUT_BYTES, (index + 1) * INPUT_BYTES);
    return { kind: 'data', bytes: btoa(String.fromCharCode(...piece)) };
  });
}

/** The bytes of a string that has one in each character. */
export function bytesOf(binary: string): Uint8Array {
  return Uint8Array.from(binary, (character) => character.charCodeAt(0));
}

/** Whether a runtime's error or first output says that the program does not exist. */
export function isMissingProgram(text: string): boolean {
  return /executable file .*not found|exec.*no such file or directory|command not found in|ENOENT/i.test(
    text,
  );
}
