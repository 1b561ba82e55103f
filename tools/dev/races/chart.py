"""The bar chart of a race."""

from html import escape

from .figures import PEER, Results
from .system import Failure

LABELS = {
    "straight": "Waybill, straight through",
    "file": "Waybill, by a SQLite file",
    "polling": "Waybill, polling",
    PEER: "Debezium, tuned and warm",
}
# An image can't know the theme of its page. So it has no background, and these stand out on white as on near black.
TEXT, OUR_BAR, PEER_BAR = "#737c87", "#2f81f7", "#8c959f"
WIDTH, BARS_LEFT, LONGEST_BAR, LINE, BAR_HEIGHT = 640, 215, 350, 22, 15


def draw(results: Results) -> str:
    """Waybill's settled rates beside Debezium's rate in the second half, for each database on one scale, as SVG."""
    groups = {database: bars for database in results.rounds if (bars := _bars(results, database))}
    if not groups:
        raise Failure("there is no figure to draw")
    scale = LONGEST_BAR / max(rate for bars in groups.values() for rate in bars.values())
    title = f"Events a second from an outbox to Kafka, for a backlog of {results.events:,}"
    y = 16
    shapes = [f'<text x="0" y="{y}">{title}</text>']
    for database, bars in groups.items():
        y += LINE + 8
        shapes.append(f'<text x="0" y="{y}" font-weight="bold">{escape(database)}</text>')
        for contender, rate in bars.items():
            y += LINE
            length = rate * scale
            shapes += [
                f'<text x="0" y="{y}">{LABELS[contender]}</text>',
                f'<rect x="{BARS_LEFT}" y="{y - 12}" width="{length:.1f}" height="{BAR_HEIGHT}" rx="2" '
                f'fill="{PEER_BAR if contender == PEER else OUR_BAR}"/>',
                f'<text x="{BARS_LEFT + length + 6:.1f}" y="{y}">{round(rate, -2):,.0f}</text>',
            ]
    height = y + 10
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" viewBox="0 0 {WIDTH} {height}" '
        f'role="img" font-family="Helvetica, Arial, sans-serif" font-size="14" fill="{TEXT}">',
        f"<title>{title}</title>", *shapes, "</svg>\n"])


def _bars(results: Results, database: str) -> dict[str, float]:
    rates = {contender: results.summary(database, contender, "second_half" if contender == PEER else "settled")
             for contender in LABELS if contender in results.rounds[database]}
    return {contender: rate for contender, rate in rates.items() if rate}
