//! Property tests of the CSV parser. `tests/clients/test_sql_reference_data.py` covers notations and messages.

use proptest::prelude::*;

use super::{Options, Type, parse};

#[test]
fn points_beside_decimal_commas_cause_a_warning() {
    let options = Options {
        delimiter: Some(b';'),
        ..Options::default()
    };
    let table = parse(b"weight;price\n1.200;3,5\n", &options, &[]).unwrap();
    assert!(
        table
            .warnings
            .iter()
            .any(|warning| warning.message.contains("points in column weight"))
    );
}

proptest! {
    #[test]
    fn values_survive_every_delimiter(
        rows in prop::collection::vec(("x[a-zé,;|\"\t\n ]{0,8}x", any::<i64>()), 1..20),
        delimiter in prop::sample::select(vec![",", ", ", ";", "\t", "|"]),
        newline in prop::sample::select(vec!["\n", "\r\n", "\r"]),
    ) {
        let mut file = format!("name{delimiter}count{newline}");
        for (name, count) in &rows {
            file += &format!("\"{}\"{delimiter}\"{count}\"{newline}", name.replace('"', "\"\""));
        }
        let table = parse(file.as_bytes(), &Options::default(), &[]).unwrap();
        let (names, counts): (Vec<_>, Vec<_>) = rows.into_iter().map(|(name, count)| (Some(name), Some(count.to_string()))).unzip();
        prop_assert_eq!(&table.columns[0].values, &names);
        prop_assert_eq!(&table.columns[1].values, &counts);
        prop_assert_eq!(table.columns[1].kind, Type::Integer { bits: 64 });
    }

    #[test]
    fn any_text_gives_a_rectangular_table_or_a_located_error(text in "(sep=)?[ab01é.,;\"\n -]{0,60}") {
        match parse(text.as_bytes(), &Options::default(), &["A".to_owned()]) {
            Ok(table) => prop_assert!(table.columns.iter().all(|column| column.values.len() == table.row_count)),
            Err(error) => prop_assert!((1..=text.split('\n').count()).contains(&error.line)),
        }
    }
}
