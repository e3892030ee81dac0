/** Cuts a build's output into whole lines, so that the leader can mask them, and keeps its start and its end. */
import { buildLimits } from '../../model/images/builds.ts';

const TAIL_CHARACTERS = 2 ** 16;

export class BuildOutput {
  readonly #send: (lines: string) => void;
  #partial = '';
  #room = buildLimits.logCharacters - TAIL_CHARACTERS;
  /** The end of what came after the room was used up. */
  #tail = '';

  constructor(send: (lines: string) => void) {
    this.#send = send;
  }

  write(text: string): void {
    const { lineCharacters } = buildLimits;
    const lines = (this.#partial + text).split(/\r\n?|\n/);
    this.#partial = (lines.pop() ?? '').slice(0, lineCharacters + 1);
    // A line that was cut could end with half of a secret.
    const whole = lines
      .map((line) => (line.length > lineCharacters ? '[a long line is omitted]\n' : `${line}\n`))
      .join('');
    if (whole === '') return;
    const hadRoom = this.#room >= 0;
    this.#room -= whole.length;
    if (this.#room >= 0) return this.#send(whole);
    if (hadRoom) this.#send('[the output is too long; its end follows when the build ends]\n');
    this.#tail += whole;
    const excess = this.#tail.length - TAIL_CHARACTERS;
    if (excess > 0) this.#tail = this.#tail.slice(this.#tail.indexOf('\n', excess) + 1);
  }

  end(): void {
    if (this.#partial !== '') this.write('\n');
    if (this.#tail !== '') this.#send(this.#tail);
  }
}
