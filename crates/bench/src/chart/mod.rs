//! Draws latency over throughput as SVG: a curve for each system, with a point for each number of clients.

mod labels;
mod scale;

use dmq_xtask::bench::Side;

use crate::cell::{Cell, system};
use crate::load::Sample;
use labels::{Area, Spot};
use scale::Scale;

const WIDTH: f64 = 880.0;
const HEIGHT: f64 = 400.0;
/// Where the curves are. The second panel lies beside the first.
const PANEL: Area = Area {
    left: 50.0,
    top: 104.0,
    width: 370.0,
    height: 244.0,
};
const NEXT_PANEL: f64 = 440.0;

/// The middle of a line of text is this far above its baseline.
const HALF_LETTER: f64 = 4.0;

/// Colours of the systems on a light and on a dark ground, in the order of [`Side::ALL`].
const COLOURS: [(&str, &str); Side::ALL.len()] = [
    ("#59636e", "#9aa4af"),
    ("#0b62c4", "#62a8ff"),
    ("#b34700", "#ff9a4d"),
    ("#087f5b", "#3fd0a0"),
    ("#8a6d00", "#d9b93c"),
    ("#8250df", "#c297ff"),
];

/// A cell with its result.
type Point<'a> = (&'a Cell, &'a Sample);

/// Latency in milliseconds.
type Latency = fn(&Sample) -> f64;

const LATENCIES: [(&str, Latency); 2] = [
    ("p50, ms", |sample| sample.p50.as_secs_f64() * 1_000.0),
    ("p99, ms", |sample| sample.p99.as_secs_f64() * 1_000.0),
];

/// The drawing of one workload. Both panels have the same scales.
pub(crate) fn draw(title: &str, points: &[Point<'_>]) -> String {
    let rates = points.iter().map(|(_, sample)| sample.per_second);
    let latencies = points
        .iter()
        .flat_map(|(_, sample)| LATENCIES.map(|(_, latency)| latency(sample)));
    let across = Scale::linear(rates);
    let up = Scale::logarithmic(latencies);
    let mut body = text("title", "start", Spot { x: 16.0, y: 28.0 }, title);
    let hint = "The numbers at the points are clients. Further right and further down is better.";
    body += &text("soft", "start", Spot { x: 16.0, y: 48.0 }, hint);
    body += &legend(points);
    let mut left = PANEL.left;
    for (name, latency) in LATENCIES {
        let area = Area { left, ..PANEL };
        body += &grid(area, name, &across, &up);
        body += &curves(area, points, |sample| Spot {
            x: area.left + area.width * across.place(sample.per_second),
            y: area.top + area.height * (1.0 - up.place(latency(sample))),
        });
        left += NEXT_PANEL;
    }
    format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {HEIGHT}\" width=\"{WIDTH}\" height=\"{HEIGHT}\" \
         role=\"img\">\n<title>{}</title>\n<style>\n{}</style>\n<rect class=\"ground\" width=\"{WIDTH}\" height=\"{HEIGHT}\"/>\n\
         {body}</svg>\n",
        escape(title),
        style()
    )
}

/// The drawing has a ground of its own, because the page around it may be dark where the reader's system is light.
fn style() -> String {
    let light = ["#ffffff", "#1f2328", "#59636e", "#d8dee4"];
    let dark = ["#0d1117", "#f0f6fc", "#9aa4af", "#2d333b"];
    format!(
        "text{{font:12px system-ui,sans-serif}}.title{{font-size:15px;font-weight:600}}\
         .curve{{fill:none;stroke-width:2}}.line0{{stroke-dasharray:6 4}}.point{{stroke-width:1.5}}\
         .clients{{font-size:11px;font-weight:600;stroke-width:3;paint-order:stroke}}\n\
         {}\n@media (prefers-color-scheme:dark){{\n{}\n}}\n",
        colours(light, COLOURS.map(|(light, _)| light)),
        colours(dark, COLOURS.map(|(_, dark)| dark))
    )
}

fn colours([ground, ink, soft, grid]: [&str; 4], systems: [&str; COLOURS.len()]) -> String {
    let systems = systems.iter().enumerate();
    let systems = systems
        .map(|(at, colour)| format!(".line{at}{{stroke:{colour}}}.fill{at}{{fill:{colour}}}"));
    format!(
        ".ground{{fill:{ground}}}.title{{fill:{ink}}}.soft{{fill:{soft}}}.grid{{stroke:{grid}}}\
         .clients,.point{{stroke:{ground}}}{}",
        systems.collect::<Vec<_>>().concat()
    )
}

fn legend(points: &[Point<'_>]) -> String {
    let mut body = String::new();
    let mut x = 16.0;
    for (at, side) in Side::ALL.into_iter().enumerate() {
        if points.iter().any(|(cell, _)| cell.side == side) {
            body += &path(&format!("curve line{at}"), &format!("M{x:.1} 68h26"));
            body += &text(
                "soft",
                "start",
                Spot {
                    x: x + 32.0,
                    y: 72.0,
                },
                system(side),
            );
            x += 60.0 + labels::width(system(side));
        }
    }
    body
}

/// Lines with their values, and what the axes mean.
fn grid(area: Area, name: &str, across: &Scale, up: &Scale) -> String {
    let Area {
        left,
        top,
        width,
        height,
    } = area;
    let bottom = top + height;
    let mut body = text(
        "soft",
        "start",
        Spot {
            x: left,
            y: top - 10.0,
        },
        name,
    );
    for value in up.ticks() {
        let y = bottom - height * up.place(*value);
        body += &path("grid", &format!("M{left} {y:.1}h{width}"));
        let spot = Spot {
            x: left - 6.0,
            y: y + HALF_LETTER,
        };
        body += &text("soft", "end", spot, &value.to_string());
    }
    for value in across.ticks() {
        let x = left + width * across.place(*value);
        body += &path("grid", &format!("M{x:.1} {bottom}v4"));
        let spot = Spot {
            x,
            y: bottom + 18.0,
        };
        body += &text("soft", "middle", spot, &value.to_string());
    }
    let middle = Spot {
        x: left + width / 2.0,
        y: bottom + 38.0,
    };
    body + &text("soft", "middle", middle, "requests per second")
}

/// The curve of each system, and the numbers of clients where there is room for them.
fn curves(area: Area, points: &[Point<'_>], place: impl Fn(&Sample) -> Spot) -> String {
    let (mut body, mut dots) = (String::new(), String::new());
    let (mut wanted, mut classes, mut lines) = (Vec::new(), Vec::new(), Vec::new());
    for (at, side) in Side::ALL.into_iter().enumerate() {
        let mine = points.iter().filter(|(cell, _)| cell.side == side);
        let mine: Vec<_> = mine
            .map(|(cell, sample)| (place(sample), cell.clients.to_string()))
            .collect();
        let corners: Vec<String> = mine
            .iter()
            .map(|(spot, _)| format!("{:.1} {:.1}", spot.x, spot.y))
            .collect();
        if !corners.is_empty() {
            body += &path(
                &format!("curve line{at}"),
                &format!("M{}", corners.join("L")),
            );
        }
        dots += &mine
            .iter()
            .map(|(spot, _)| dot(at, *spot))
            .collect::<Vec<_>>()
            .concat();
        lines.extend(mine.windows(2).map(|pair| (pair[0].0, pair[1].0)));
        classes.extend(mine.iter().map(|_| format!("clients fill{at}")));
        wanted.extend(mine);
    }
    body += &dots;
    let places = labels::place(area, &wanted, &lines);
    for ((place, class), (_, clients)) in places.iter().zip(classes).zip(&wanted) {
        if let Some(Spot { x, y }) = *place {
            body += &text(
                &class,
                "middle",
                Spot {
                    x,
                    y: y + HALF_LETTER,
                },
                clients,
            );
        }
    }
    body
}

fn path(class: &str, way: &str) -> String {
    format!("<path class=\"{class}\" d=\"{way}\"/>\n")
}

fn dot(at: usize, Spot { x, y }: Spot) -> String {
    format!("<circle class=\"point fill{at}\" cx=\"{x:.1}\" cy=\"{y:.1}\" r=\"4.5\"/>\n")
}

fn text(class: &str, anchor: &str, Spot { x, y }: Spot, content: &str) -> String {
    let content = escape(content);
    format!(
        "<text class=\"{class}\" text-anchor=\"{anchor}\" x=\"{x:.1}\" y=\"{y:.1}\">{content}</text>\n"
    )
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use dmq_xtask::bench::Workload;

    use super::*;

    fn cell(clients: u16, side: Side) -> Cell {
        Cell {
            workload: Workload::Create,
            clients,
            side,
        }
    }

    fn sample(per_second: f64, p50: u64) -> Sample {
        Sample {
            per_second,
            p50: Duration::from_millis(p50),
            p99: Duration::from_millis(3 * p50),
            ..Sample::default()
        }
    }

    #[test]
    fn each_system_has_a_curve_in_both_panels() {
        let cells = [
            (cell(1, Side::Etcd), sample(400.0, 2)),
            (cell(1, Side::Applied), sample(700.0, 1)),
            (cell(64, Side::Applied), sample(5_000.0, 12)),
        ];
        let points: Vec<_> = cells.iter().map(|(cell, sample)| (cell, sample)).collect();
        let drawing = draw("1 < 2 & more", &points);
        assert!(drawing.contains("<title>1 &lt; 2 &amp; more</title>"));
        assert_eq!(drawing.matches("<circle class=\"point fill2\"").count(), 4);
        assert_eq!(drawing.matches(">64</text>").count(), 2);
        // One of the legend and one in each panel.
        assert_eq!(drawing.matches("curve line0").count(), 3);
        assert_eq!(drawing.matches("curve line1").count(), 0);
    }

    #[test]
    fn nothing_measured_is_an_empty_drawing() {
        assert!(!draw("nothing", &[]).contains("NaN"));
    }
}
